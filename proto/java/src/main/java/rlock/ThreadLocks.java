// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import rlock.Workers.Scope;

/** The reentrant locks of a client. Only the daemon queues threads; this class counts entries. */
final class ThreadLocks {
    /** The contract of Lock allows no limit on the attempts, whatever the daemon's default. */
    private static final Options FOREVER =
            Options.DEFAULT.waitForever().with("retry", Collections.singletonMap("max", null));

    private static final Options ONCE = Options.DEFAULT.waitFor(Duration.ZERO);

    private final Session session;

    /** Each thread's locks by their keys, or null if it has none. A shared map has mutexes. */
    private final ThreadLocal<Map<String, Hold>> holds = new ThreadLocal<>();

    private record Hold(Lease lease, long depth) { }

    ThreadLocks(Session session) {
        this.session = session;
    }

    KeyLock forKey(String key) {
        return new Handle(key);
    }

    private final class Handle implements KeyLock {
        private final String key;

        Handle(String key) {
            this.key = key;
        }

        @Override
        public void lock() {
            enterUninterruptibly(FOREVER);
        }

        @Override
        public void lockInterruptibly() throws InterruptedException {
            enter(FOREVER);
        }

        @Override
        public boolean tryLock() {
            try {
                enterUninterruptibly(ONCE);
                return true;
            } catch (HeldException e) {
                return false;
            }
        }

        @Override
        public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
            long leftNanos = Math.max(0, unit.toNanos(time));
            long endNanos = System.nanoTime() + leftNanos;
            do {
                try {
                    enter(FOREVER.waitFor(Duration.ofNanos(leftNanos)));
                    return true;
                } catch (HeldException e) {
                    // The daemon counts whole milliseconds, so it can give up a moment early.
                    leftNanos = endNanos - System.nanoTime();
                }
            } while (leftNanos > 0);
            return false;
        }

        @Override
        public void unlock() {
            Hold hold = findHold();
            if (hold == null) {
                throw new IllegalMonitorStateException(
                        "this thread does not hold the lock " + Failure.formatKeys(List.of(key)));
            }
            if (hold.depth() > 1) {
                putHold(new Hold(hold.lease(), hold.depth() - 1));
            } else {
                removeHold();
                hold.lease().close();
            }
        }

        @Override
        public Condition newCondition() {
            throw new UnsupportedOperationException("a distributed lock has no conditions");
        }

        @Override
        public boolean isHeldByCurrentThread() {
            return findHold() != null;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Handle lock && lock.table() == table() && lock.key.equals(key);
        }

        @Override
        public int hashCode() {
            return key.hashCode();
        }

        @Override
        public String toString() {
            return "Lock " + Failure.formatKeys(List.of(key));
        }

        private ThreadLocks table() {
            return ThreadLocks.this;
        }

        private void enter(Options options) throws InterruptedException {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            if (!reenter()) {
                Lease lease = Lease.acquire(session, List.of(key), options, Scope.THREAD);
                putHold(new Hold(lease, 1));
            }
        }

        private void enterUninterruptibly(Options options) {
            if (!reenter()) {
                Lease lease =
                        Lease.acquireUninterruptibly(session, List.of(key), options, Scope.THREAD);
                putHold(new Hold(lease, 1));
            }
        }

        /** Returns false if this thread does not have the lock yet. */
        private boolean reenter() {
            Hold hold = findHold();
            if (hold == null) {
                return false;
            }
            // Spring's leader election detects a loss only by locking again. It unlocks after an
            // exception, but not after a result of false.
            hold.lease().requireValid();
            putHold(new Hold(hold.lease(), hold.depth() + 1));
            return true;
        }

        /** Returns null if this thread does not have the lock. */
        private Hold findHold() {
            return holds.get() == null ? null : holds.get().get(key);
        }

        private void putHold(Hold hold) {
            if (holds.get() == null) {
                holds.set(new HashMap<>());
            }
            holds.get().put(key, hold);
        }

        /** Leaves nothing in a thread without locks, which can outlive the application. */
        private void removeHold() {
            holds.get().remove(key);
            if (holds.get().isEmpty()) {
                holds.remove();
            }
        }
    }
}
