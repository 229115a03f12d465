// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.invoke.MethodHandles;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * The client's side of a named session: the open requests, which outlive a connection, and the
 * thread that reads, reconnects and watches the clock. That thread never runs the program's code.
 *
 * <p>One mutex guards the session, its link and its requests. Nothing blocks while it is held.
 */
final class Session implements Link.Listener {
    /** A timeout stands still while the machine sleeps, so it must not be long. */
    private static final long TIMEOUT_MAX_MS = 1000;

    /** A timeout examines the whole table, so a large table has its timeouts in batches. */
    private static final int REQUESTS_PER_MS = 1000;

    private static final long RETRY_MS = 10;

    /** How often a closed session looks for locks whose threads have ended. */
    private static final long SWEEP_MS = 250;

    private final Mutex mutex = new Mutex();
    private final List<Watch> watches = new ArrayList<>();
    private final Map<Long, Request> requests = new LinkedHashMap<>(); // in the order of their ids
    private final Actions actions = new Actions();
    private final Transport transport;
    private final Link link;

    private long lastId;
    private long timerMs = Clock.NEVER; // no request is due before this time
    private long sweepAtMs = Clock.NEVER;
    private volatile boolean isClosed;

    /** A caller that waits in {@link #await}. */
    private record Watch(BooleanSupplier condition, Latch latch) {
        boolean openIfMet() {
            if (condition.getAsBoolean()) {
                latch.open();
            }
            return latch.isOpen();
        }
    }

    private Session(Transport transport, OptionalLong timeoutMs) {
        this.transport = transport;
        link = new Link(transport, this, timeoutMs);
    }

    static Session start(Transport transport, OptionalLong timeoutMs) {
        initializeClassesForLoss();
        Session session = new Session(transport, timeoutMs);
        Threads.create("rlock-session", session::run).start();
        return session;
    }

    /** A class whose initialization meets a full heap stays unusable. */
    private static void initializeClassesForLoss() {
        try {
            for (Class<?> type : List.of(Failure.class, Log.class)) {
                MethodHandles.lookup().ensureInitialized(type);
            }
        } catch (IllegalAccessException e) {
            throw new AssertionError(e);
        }
    }

    void runLocked(Runnable action) {
        mutex.run(action);
    }

    <T> T getLocked(Supplier<T> action) {
        return mutex.get(action);
    }

    /** Lets the session's thread work until the condition, which gets the mutex, has been true. */
    void await(BooleanSupplier condition) {
        Watch watch = new Watch(condition, new Latch());
        runLocked(() -> {
            if (!watch.openIfMet()) {
                watches.add(watch);
                transport.wakeUp();
            }
        });
        watch.latch().awaitUninterruptibly();
    }

    /**
     * Releases the locks that are not in use. The session's thread continues until the others have
     * ended, too, and a daemon has received all releases.
     */
    void close() {
        Thread closer = Thread.currentThread(); // the deputy might run the action
        getLocked(() -> endUnusedLocks(closer)).forEach(UnlockRequest::awaitDelivery);
    }

    void closeWithAllLocks() {
        getLocked(this::endAllLocks).forEach(UnlockRequest::awaitDelivery);
    }

    boolean isClosed() {
        return isClosed;
    }

    // --- with the mutex ---

    Link link() {
        return link;
    }

    /** Opens a request. It is sent as soon as there is a connection. */
    void submit(Request request) {
        // A closed session serves only its remaining locks, for which its thread still runs.
        if (isClosed && request.subject().filter(this::isOpen).isEmpty()) {
            request.fail(Failure.CLOSED);
            return;
        }
        request.setId(++lastId);
        requests.put(request.id(), request);
        // The timer usually runs for an earlier request, so the thread need not wake up.
        if (request.dueMs() < timerMs || !link.isOpen()) {
            setTimerFor(request);
            transport.wakeUp();
        }
        request.send();
    }

    /** Closes a request. Later messages about it are ignored. */
    void forget(Request request) {
        requests.remove(request.id());
    }

    /** Lets the session's thread start these actions, when it no longer holds the mutex. */
    void schedule(List<Runnable> due) {
        transport.wakeUp();
        actions.addAll(due);
    }

    /** Handles the messages that the session's thread has not read yet, as after a pause. */
    void receiveNow() {
        if (!link.isOpen()) {
            return;
        }
        long oldTimerMs = timerMs;
        link.transfer();
        if (timerMs < oldTimerMs || !link.isOpen() || !watches.isEmpty()) {
            transport.wakeUp();
        }
    }

    @Override
    public void onOpen() {
        requests.values().forEach(this::setTimerFor); // the daemon's defaults might have changed
        requests.values().forEach(Request::send);
    }

    @Override
    public void onMessage(JsonObject message) {
        boolean isReply = !message.has("method");
        long id = isReply ? message.number("id") : message.object("params").number("lock");
        Request request = requests.get(id);
        if (request != null) {
            request.handle(message);
            setTimerFor(request);
        }
    }

    @Override
    public void onBreak(boolean keepsLocks) {
        if (!keepsLocks) {
            list(LockRequest.class).forEach(lock -> lock.lose(Failure.ofLoss("disconnected")));
        }
        requests.values().forEach(this::setTimerFor);
    }

    @Override
    public void onFinalRefusal(Failure cause) {
        list(LockRequest.class).forEach(lock -> lock.refuse(cause));
        list(HolderRequest.class).forEach(request -> request.refuse(cause));
    }

    private boolean isOpen(Request request) {
        return requests.containsKey(request.id());
    }

    private void setTimerFor(Request request) {
        timerMs = Math.min(timerMs, request.dueMs());
    }

    /** Returns a copy, because requests enter and leave the table while they are handled. */
    private <T extends Request> List<T> list(Class<T> kind) {
        return requests.values().stream().filter(kind::isInstance).map(kind::cast).toList();
    }

    /** Closes the session for the program, and returns the releases to wait for. */
    private List<UnlockRequest> endUnusedLocks(Thread closer) {
        if (!isClosed) {
            list(LockRequest.class).forEach(lock -> lock.workers().removeCloser(closer));
            refuseRequests();
            sweep();
            list(LockRequest.class).forEach(lock -> lock.closing().set());
        }
        return listPendingReleases();
    }

    /** Like {@link #endUnusedLocks}, but without regard to the work. */
    private List<UnlockRequest> endAllLocks() {
        refuseRequests();
        list(LockRequest.class).forEach(Session::revoke);
        return listPendingReleases();
    }

    /** This precedes the releases, which would otherwise pass the locks on to waiting requests. */
    private void refuseRequests() {
        list(LockRequest.class).forEach(lock -> lock.refuse(Failure.CLOSED));
        list(HolderRequest.class).forEach(request -> request.refuse(Failure.CLOSED));
        isClosed = true;
        transport.wakeUp();
    }

    /** Ends the locks of a closed session that are no longer in use. */
    private void sweep() {
        sweepAtMs = Clock.nowMs() + SWEEP_MS;
        list(LockRequest.class).stream().filter(lock -> !lock.isInUse()).forEach(Session::revoke);
    }

    private static void revoke(LockRequest lock) {
        lock.lose(Failure.ofLoss("closed"));
        lock.release();
    }

    private List<UnlockRequest> listPendingReleases() {
        return list(UnlockRequest.class).stream().filter(unlock -> !unlock.isSettled()).toList();
    }

    // --- the session's thread ---

    private void run() {
        try (transport) {
            Clock.addSession();
            serve();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        } finally {
            runLocked(this::abandon);
            actions.startAll(Actions.POOL);
            Clock.removeSession();
        }
    }

    /** Outlasts a lack of memory or threads, because this thread's end would free all locks. */
    private void serve() throws IOException {
        boolean isNeeded = true;
        long pauseMs = 0;
        while (isNeeded) {
            try {
                // In Java 21, the first sleep initializes a class, which stays unusable if the
                // heap is full at that moment. So the empty pause at the start is not skipped.
                Thread.sleep(pauseMs);
                while (isNeeded) {
                    isNeeded = step();
                }
            } catch (OutOfMemoryError | InterruptedException e) {
                pauseMs = RETRY_MS; // any call in this place could need memory
            }
        }
    }

    /** Does what is due, and waits for more. Returns false when the session has ended. */
    private boolean step() throws IOException, InterruptedException {
        long wakeAtMs;
        synchronized (mutex) {
            // The clock is read first, so a timeout is decided with all input up to that time.
            long nowMs = Clock.nowMs();
            link.transfer();
            if (!requests.isEmpty() && nowMs >= link.connectAtMs()) {
                link.connect();
            }
            if (nowMs >= timerMs) {
                handleTimeouts(nowMs);
            }
            if (nowMs >= sweepAtMs) {
                sweep();
            }
            watches.removeIf(Watch::openIfMet);
            if (isClosed && requests.isEmpty()) {
                return false;
            }
            long connectAtMs = requests.isEmpty() ? Clock.NEVER : link.connectAtMs();
            wakeAtMs = Math.min(Math.min(timerMs, sweepAtMs), connectAtMs);
        }
        actions.startAll(Actions.POOL);
        transport.await(timeoutUntil(wakeAtMs));
        return true;
    }

    private void handleTimeouts(long nowMs) {
        for (Request request : List.copyOf(requests.values())) {
            if (nowMs >= request.dueMs()) {
                request.handleTimeout(nowMs);
            }
        }
        long nextMs = Clock.NEVER;
        for (Request request : requests.values()) {
            nextMs = Math.min(nextMs, request.dueMs());
        }
        timerMs = Math.max(nextMs, nowMs + requests.size() / REQUESTS_PER_MS);
    }

    private static long timeoutUntil(long wakeAtMs) {
        if (wakeAtMs == Clock.NEVER) {
            return Clock.NEVER;
        }
        return Math.max(1, Math.min(wakeAtMs - Clock.nowMs(), TIMEOUT_MAX_MS));
    }

    /** Closes the connection. If the thread has failed, also notifies the holders and callers. */
    private void abandon() {
        link.close();
        endAllLocks();
        requests.values().forEach(request -> request.fail(Failure.CLOSED));
        watches.removeIf(Watch::openIfMet);
    }
}
