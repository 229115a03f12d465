// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.time.Duration;
import java.util.Collection;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicBoolean;
import rlock.Workers.Scope;

/**
 * A lock that was granted. It belongs to no thread, so any thread can use or close it.
 *
 * <p>Each action for an event runs in a background thread, and is allowed to block or to use the
 * client. If the event has already happened, the action starts at once. An interrupt has no effect
 * on the methods of a lease, and stays pending.
 *
 * <p>Each blocked action occupies a thread, so keep actions short if you hold thousands of locks.
 * The {@code System.Logger} named {@code rlock} also warns when a lease is at risk or lost. A
 * blocked logger does not delay actions, and delays a call by at most 5 seconds for each warning.
 *
 * <p>The garbage collector never closes a lease, and the end of a thread does so only after {@link
 * Rlock#close}.
 */
public final class Lease implements AutoCloseable {
    private final Session session;
    private final LockRequest request;
    private final JsonObject fences;
    private final AtomicBoolean isClosed = new AtomicBoolean();
    private volatile boolean isWatched; // the work has asked for the warning of a risk or a close

    /** Waits for the grant of a request that was submitted. */
    private Lease(Session session, LockRequest request) {
        this.session = session;
        this.request = request;
        fences = request.awaitResult().object("fences");
    }

    static Lease acquire(Session session, Collection<String> keys, Options options, Scope scope)
            throws InterruptedException {
        LockRequest request = new LockRequest(session, keys, options, scope);
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        session.runLocked(() -> session.submit(request));
        try {
            request.awaitInterruptibly();
        } catch (InterruptedException e) {
            if (session.getLocked(request::withdraw)) {
                throw e;
            }
            // The reply came first, so the interrupt belongs to the work.
            Thread.currentThread().interrupt();
        }
        return new Lease(session, request);
    }

    static Lease acquireUninterruptibly(
            Session session, Collection<String> keys, Options options, Scope scope) {
        LockRequest request = new LockRequest(session, keys, options, scope);
        session.runLocked(() -> session.submit(request));
        return new Lease(session, request);
    }

    /**
     * Returns the fencing token. Storage is safe if it rejects any write whose token is lower than
     * the highest it has seen.
     *
     * @return the token of the key, or of the first key that was passed to {@code acquire}
     */
    public long fence() {
        return fence(request.keys().get(0));
    }

    /**
     * Returns the fencing token of one of several keys.
     *
     * @param key a key of this lease
     * @return the token of that key
     */
    public long fence(String key) {
        recordWorker();
        if (!fences.has(key)) {
            throw new IllegalArgumentException(Json.format(key) + " is not a key of " + this);
        }
        return fences.number(key);
    }

    /**
     * Checks the lock, normally without asking the daemon. If the lease seems to have expired
     * during a pause of the program, the daemon gets about a second to confirm it.
     *
     * <p>Without {@code /proc/uptime} ({@code ProcSubset=pid}), the client learns that the machine
     * has slept only from its next grant or connection. Until then, it relies on the daemon to
     * report a loss.
     *
     * @return true if the lock is certainly held at this moment; false is final
     */
    public boolean isValid() {
        recordWorker();
        return request.awaitConfirmation();
    }

    /**
     * Checks whether the lock might soon be lost.
     *
     * @return true from the warning of {@link #onAtRisk} until the next renewal, and for good after
     *     the warning of {@link Rlock#close}
     */
    public boolean isAtRisk() {
        isWatched = true;
        recordWorker();
        return session.getLocked(() -> request.atRisk().isSet() || request.closing().isSet());
    }

    /**
     * Adds an action for the loss of the lock. A loss does not interrupt any thread by itself.
     *
     * @param action what stops the work
     * @return this lease
     */
    public Lease onLost(Runnable action) {
        return subscribe(request.lost(), action);
    }

    /**
     * Adds an action for each time that renewals fail until only 40% of the ttl is left. A loss can
     * also come without this warning.
     *
     * <p>The action also runs if the client is closed while the lease is in use. That run cannot
     * release the lock under the work: its calls of {@link #close} do nothing.
     *
     * @param action what prepares the work for a loss
     * @return this lease
     */
    public Lease onAtRisk(Runnable action) {
        isWatched = true;
        subscribe(request.atRisk(), action);
        return subscribe(request.closing(), Actions.announcingClose(session, action));
    }

    /**
     * Adds an action for the first time that others wait for the lock, on any host.
     *
     * @param action what lets the work end early
     * @return this lease
     * @throws IllegalStateException if the lock was acquired without {@link Options#wanted}
     */
    public Lease onWanted(Runnable action) {
        if (!request.options().has("wanted")) {
            throw new IllegalStateException("onWanted() needs a lock with Options.wanted()");
        }
        return subscribe(request.wanted(), action);
    }

    /**
     * Renews the lease now, which proves that Redis still has it.
     *
     * @throws LostException if the lock was lost
     */
    public void refresh() {
        refreshWith(Map.of());
    }

    /**
     * Changes the text that {@code rlock list} shows.
     *
     * @param note at most 256 bytes in UTF-8
     * @throws LostException if the lock was lost
     */
    public void setNote(String note) {
        refreshWith(Options.DEFAULT.note(note).params());
    }

    /**
     * Changes the time limit of {@link Options#maxHold}.
     *
     * @param time how long the lock can still be held, from now on
     * @throws LostException if the lock was lost
     */
    public void setMaxHold(Duration time) {
        refreshWith(Options.DEFAULT.maxHold(time).params());
    }

    /**
     * Sets a cooldown that takes effect at the release. Unlike {@link Options#atLeast}, it can
     * depend on the success of the work.
     *
     * @param atLeast how long after the grant the key stays locked, up to 7 days
     * @throws IllegalStateException if the lock is not exclusive, or the lease is closed
     */
    public void rest(Duration atLeast) {
        recordWorker();
        // The daemon would refuse such a release as a whole, and so keep the lock.
        long atLeastMs = Arguments.toMillis("rest", atLeast, Options.COOLDOWN_MAX);
        if (request.options().has("mode") || request.options().has("limit")) {
            throw new IllegalStateException("rest() needs an exclusive lock");
        }
        if (isClosed.get()) {
            throw new IllegalStateException("rest() must precede close()");
        }
        session.runLocked(() -> request.setCooldown(atLeastMs));
    }

    /**
     * Releases the lock, even if it throws. Further calls do nothing. If the daemon is away for
     * more than 5 seconds, the release is delivered in the background. If the JVM ends before the
     * daemon is back, a job's result or the time of {@link #rest} is lost, and the logger warns.
     *
     * @throws LostException if the lock had been lost, so that the work was not protected
     */
    @Override
    public void close() {
        if (Actions.isAnnouncingClose(session)) {
            return;
        }
        try {
            if (!isClosed.getAndSet(true)) {
                session.getLocked(request::release).awaitOutcome();
            }
        } finally {
            request.abandon(); // in case a full heap or stack has prevented the release
        }
    }

    @Override
    public String toString() {
        long fence = fences.number(request.keys().get(0));
        return "Lease " + Failure.formatKeys(request.keys()) + " with fencing token " + fence;
    }

    void requireValid() {
        if (!isValid()) {
            throw session.getLocked(request::whyNotHeld).toException(request.keys());
        }
    }

    void requireNoLoss() {
        Failure loss = session.getLocked(request::loss);
        if (loss != null) {
            throw loss.toException(request.keys());
        }
    }

    /** Fails if the close of the client has told the work to stop, which it might have done. */
    void recordSuccess() {
        if (isWatched && session.getLocked(request.closing()::isSet)) {
            throw Failure.CLOSED.toException(request.keys());
        }
        session.runLocked(request::recordSuccess);
    }

    /** A thread that uses the lease might have taken over its work. */
    private void recordWorker() {
        Thread thread = Thread.currentThread();
        if (!request.workers().isAcquirer(thread)) {
            session.runLocked(() -> request.workers().add(thread));
        }
    }

    private Lease subscribe(Event event, Runnable action) {
        recordWorker();
        Runnable wrapped = Actions.ignoringLoss(Objects.requireNonNull(action, "action"));
        if (session.getLocked(() -> event.subscribe(wrapped))) {
            Deputy.run(() -> Actions.POOL.execute(wrapped));
        }
        return this;
    }

    private void refreshWith(Map<String, Object> changes) {
        requireValid();
        Request refresh = new RefreshRequest(session, request, changes);
        session.runLocked(() -> session.submit(refresh));
        refresh.awaitFailure();
        requireValid(); // a loss during the call matters more than the reply
        refresh.awaitResult();
    }
}
