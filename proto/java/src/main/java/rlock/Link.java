// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.io.IOException;
import java.net.BindException;
import java.security.SecureRandom;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Set;

/**
 * Connects a session to each daemon that comes, and knows that daemon's defaults and clock. A slow
 * daemon is never disconnected, because that would end the session with all its locks.
 */
final class Link {
    /** How long a daemon can take to start, or to send a reply that is due. */
    static final long REPLY_MS = 5000;

    private static final long RESTART_MS = 60_000; // how long requests wait for a daemon to return
    private static final long RETRY_MIN_MS = 5;
    private static final long RETRY_MAX_MS = 500;
    private static final long USUAL_WAIT_MS = 30_000; // the daemon's default, until it has told it
    private static final int NAME_BYTES = 16;
    private static final String HELLO_ID = "hello";

    /** After these errors, a later hello can succeed. */
    private static final Set<String> TRANSIENT_REFUSALS = Set.of("limit", "shutting_down");

    interface Listener {
        void onOpen();

        void onMessage(JsonObject message);

        /** The connection has ended, or an attempt to connect has failed. */
        void onBreak(boolean keepsLocks);

        /** The daemon has refused hello, and would refuse a retry, too. This follows onBreak. */
        void onFinalRefusal(Failure cause);
    }

    //     DOWN --> GREETING --> OPEN
    //      ^          |          |
    //      +----------+----------+
    private enum State { DOWN, GREETING, OPEN }

    private final Transport transport;
    private final Listener listener;
    private final OptionalLong timeoutMs; // the program's choice in place of REPLY_MS
    private final String name = randomName();

    private State state = State.DOWN;
    private Failure fault; // why the last attempt has failed; null once a daemon has replied
    private long downSinceMs = Clock.nowMs();
    private long retryAtMs = downSinceMs;
    private long expectedUntilMs = downSinceMs; // requests wait for a missing daemon until then
    private long helloSentMs;
    private boolean hasConnected; // a daemon has answered hello at some time
    private boolean expectsDaemon; // an attempt has connected, or has failed for a temporary cause

    // From the replies to hello.
    private boolean keepsLocks; // the session outlives a connection
    private long defaultWaitMs = USUAL_WAIT_MS;
    private long attemptTimeoutMs;
    private long clockAheadMs; // how far the daemon's clock is ahead of Clock, at most

    Link(Transport transport, Listener listener, OptionalLong timeoutMs) {
        this.transport = transport;
        this.listener = listener;
        this.timeoutMs = timeoutMs;
    }

    // --- the connection ---

    boolean isOpen() {
        return state == State.OPEN;
    }

    long connectAtMs() {
        return state == State.DOWN ? retryAtMs : Clock.NEVER;
    }

    void connect() {
        try {
            transport.connect();
            expectsDaemon = true;
        } catch (IOException | UnsupportedOperationException e) {
            expectsDaemon |= isLinux() && !isDenial(e);
            handleBreak(Failure.ofOutage("no rlockd at " + transport + ": " + e.getMessage()
                    + " (" + adviseOn(e) + ")"));
            return;
        }
        helloSentMs = Clock.nowMs();
        // With until_exit, a program keeps its locks if it is paused while the daemon restarts.
        send(HELLO_ID, "hello", Map.of("name", name, "until_exit", true));
        state = State.GREETING;
    }

    void send(Object id, String method, Map<String, Object> params) {
        // The id precedes the parameters, so that the daemon finds it in a line that is too long.
        Map<String, Object> message = new LinkedHashMap<>();
        message.put("jsonrpc", "2.0");
        message.put("id", id);
        message.put("method", method);
        message.put("params", params);
        transport.send(Json.format(message));
    }

    /** Writes what is pending, and handles all messages that have arrived. */
    void transfer() {
        if (state == State.DOWN) {
            return;
        }
        try {
            transport.transfer(line -> handle(JsonParser.parse(line)));
        } catch (IOException e) {
            handleBreak(Failure.ofOutage(
                    "the connection to rlockd at " + transport + " has ended: " + e.getMessage()));
        }
    }

    void close() {
        transport.disconnect();
        state = State.DOWN;
    }

    private void handleBreak(Failure cause) {
        long nowMs = Clock.nowMs();
        if (state == State.OPEN) {
            downSinceMs = nowMs;
            expectedUntilMs = nowMs + RESTART_MS;
        }
        // Each request must see some attempts, even with a short timeout.
        long spanMs = Math.min(nowMs - downSinceMs, timeoutMs.orElse(REPLY_MS));
        retryAtMs = nowMs + Math.min(RETRY_MIN_MS + spanMs / 4, RETRY_MAX_MS);
        fault = cause;
        close();
        listener.onBreak(keepsLocks);
    }

    private void handle(JsonObject message) {
        if (state == State.OPEN) {
            listener.onMessage(message);
        } else if (state == State.GREETING && message.has("error")) {
            handleRefusal(Failure.ofReply(message));
        } else if (state == State.GREETING) {
            handleHello(message.object("result"));
        }
    }

    // --- the greeting ---

    private static String randomName() {
        byte[] bytes = new byte[NAME_BYTES];
        new SecureRandom().nextBytes(bytes);
        return HexFormat.of().formatHex(bytes);
    }

    private void handleRefusal(Failure refusal) {
        Failure cause = Failure.ofOutage(
                "rlockd at " + transport + " refuses the connection: " + refusal.describe());
        handleBreak(cause);
        if (!TRANSIENT_REFUSALS.contains(refusal.reason())) {
            listener.onFinalRefusal(cause);
        }
    }

    private void handleHello(JsonObject result) {
        JsonObject defaults = result.object("defaults");
        compareClocks(defaults.number("now_ms"));
        keepsLocks = result.object("session").number("grace_ms") > 0;
        defaultWaitMs = defaults.number("wait_ms", Clock.NEVER);
        attemptTimeoutMs = defaults.number("attempt_timeout_ms");
        fault = null;
        hasConnected = true;
        state = State.OPEN;
        listener.onOpen();
    }

    /**
     * The clocks differ in some containers. The daemon has read its clock since hello was sent, so
     * a new offset errs on the side of ending locks early.
     */
    private void compareClocks(long daemonMs) {
        long earliestMs = helloSentMs - Clock.ERROR_MS;
        if (toLocalMs(daemonMs) < earliestMs || toLocalMs(daemonMs) > Clock.nowMs()) {
            clockAheadMs = daemonMs - earliestMs;
        }
    }

    // --- times ---

    /** Checks a past reading of the daemon's clock for a sleep that Clock has missed. */
    void observeClock(long daemonMs) {
        long nowMs = Clock.nowMs();
        if (toLocalMs(daemonMs) > nowMs) {
            clockAheadMs = daemonMs - nowMs + Clock.ERROR_MS;
        }
    }

    long toLocalMs(long daemonMs) {
        return daemonMs - clockAheadMs;
    }

    long defaultWaitMs() {
        return defaultWaitMs;
    }

    /** Returns how long a reply can take that needs one attempt in Redis for each key. */
    long replyTimeMs(int keyCount) {
        return timeoutMs.orElse(defaultReplyTimeMs(keyCount));
    }

    private long defaultReplyTimeMs(int keyCount) {
        return Math.max(REPLY_MS, (keyCount + 1) * attemptTimeoutMs);
    }

    /** Returns when a request for a lock fails without a reply. */
    long giveUpAtMs(long createdMs, long waitMs, int keyCount) {
        if (timeoutMs.isPresent() && !hasConnected) {
            return createdMs + timeoutMs.getAsLong();
        }
        long lateAtMs = Clock.NEVER;
        if (waitMs != Clock.NEVER) {
            lateAtMs = createdMs + waitMs + replyTimeMs(keyCount);
        }
        if (state != State.DOWN) {
            return lateAtMs;
        }
        long startedAtMs = createdMs + timeoutMs.orElse(REPLY_MS);
        return Math.min(lateAtMs, Math.max(startedAtMs, expectedUntilMs));
    }

    /** The same for a job, to which the program's timeout does not apply. */
    long giveUpJobAtMs(long createdMs, long waitMs, long periodMs) {
        if (state != State.DOWN) {
            return createdMs + waitMs + defaultReplyTimeMs(1);
        }
        // A job waits for a missing daemon as long as for Redis, unless waiting cannot help.
        long outageMs = expectsDaemon ? Math.min(waitMs, periodMs / 2) : 0;
        return createdMs + Math.max(outageMs, REPLY_MS);
    }

    // --- failures ---

    /** Explains why a request has no reply. */
    Failure describeSilence() {
        boolean isSilent = state != State.DOWN && Clock.nowMs() - helloSentMs > RETRY_MAX_MS;
        if (fault == null || isSilent) {
            return Failure.ofOutage("rlockd at " + transport + " does not respond");
        }
        return fault;
    }

    private static boolean isLinux() {
        return System.getProperty("os.name").equals("Linux");
    }

    private static boolean isDenial(Exception cause) {
        return cause instanceof BindException; // the JDK's exception for EACCES
    }

    private static String adviseOn(Exception cause) {
        if (!isLinux()) {
            return "rlockd runs only on Linux: use a container, or TestDaemon for tests";
        }
        if (isDenial(cause)) {
            return "is the user in group rlockd?";
        }
        return "start rlockd, or set RLOCK_SOCKET to its socket;"
                + " for tests, use TestDaemon or `rlock sandbox`";
    }
}
