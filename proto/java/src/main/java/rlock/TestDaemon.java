// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;

/**
 * A test double that takes the place of rlockd and Redis, in memory and on any operating system.
 * Its clients exclude each other, but no other process, so <b>never use it in production</b>.
 *
 * <pre>{@code
 * try (TestDaemon daemon = new TestDaemon()) {
 *     Lease lease = daemon.client().acquire("order/42", Options.DEFAULT);
 *     daemon.lose("order/42");
 *     assertFalse(lease.isValid());
 * }
 * }</pre>
 *
 * <p>It imitates all options in real time, with the daemon's default settings. But a limited wait
 * of {@code acquire} fails after a second if only a method of this class could let it succeed. The
 * wait of a timed {@code tryLock} is shortened only in an outage, and a wait without a limit never.
 *
 * <p>{@code new Rlock()} never falls back to the double. The double is tested only on Linux.
 */
public final class TestDaemon implements AutoCloseable {
    private final TestBroker broker = new TestBroker();

    // The broker's mutex guards these members.
    private final List<Rlock> clients = new ArrayList<>();
    private boolean isClosed;

    /** Creates a daemon without locks. */
    public TestDaemon() { }

    /**
     * Creates a client, which stands for one program or replica.
     *
     * @return a new client, which {@link #close} closes
     * @throws IllegalStateException if this daemon is closed
     */
    public Rlock client() {
        return broker.mutex().get(() -> {
            if (isClosed) {
                throw new IllegalStateException("this TestDaemon was closed");
            }
            Rlock client = new Rlock(new TestTransport(broker));
            clients.add(client);
            return client;
        });
    }

    /**
     * Grants the key to nobody until {@link #makeFree}, as if another host held it.
     *
     * @param key the name of a lock or job
     * @throws IllegalStateException if a client holds the key
     */
    public void makeBusy(String key) {
        control(key, broker::makeBusy);
    }

    /**
     * Ends {@link #makeBusy} and any cooldown of the key, and so begins the next period of a job
     * whose run has ended. Otherwise, a job is skipped for half a period from the start of its run,
     * whatever the date.
     *
     * @param key the name of a lock or job; its holders keep it
     */
    public void makeFree(String key) {
        control(key, broker::makeFree);
    }

    /**
     * Takes the key from its holders, like {@code rlock force-unlock --now}. Their leases are
     * invalid when this method returns, but their actions run in the background.
     *
     * @param key the name of a lock or job
     * @throws IllegalStateException if no client holds the key
     */
    public void lose(String key) {
        control(key, broker::lose);
    }

    /**
     * Begins an outage, as if Redis were unreachable. No lock is granted, a job fails at once, and
     * a lock that is held is lost if the outage lasts for its ttl.
     */
    public void makeUnavailable() {
        broker.mutex().run(() -> broker.setAvailable(false));
    }

    /** Ends the outage. */
    public void makeAvailable() {
        broker.mutex().run(() -> broker.setAvailable(true));
    }

    /** Closes all clients, and ends all locks and the threads of the double. */
    @Override
    public void close() {
        broker.mutex().run(() -> {
            isClosed = true;
            broker.stop();
        });
        clients.forEach(Rlock::closeWithAllLocks); // the list no longer changes
    }

    private void control(String key, Consumer<String> change) {
        TestTerms.checkKey(Arguments.checkKey(key));
        broker.mutex().run(() -> change.accept(key));
    }
}
