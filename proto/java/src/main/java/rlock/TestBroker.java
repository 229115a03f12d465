// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import rlock.TestTimers.Timer;

/**
 * The locks of the test double. It answers the requests of rlock-protocol(7) that this library
 * sends. Its callers hold its mutex.
 */
final class TestBroker {
    /** How long a wait lasts if only a method of TestDaemon could let it succeed. */
    private static final long SHORT_WAIT_MS = 1000;

    /** The broker reports each loss itself, so a pause in a debugger must not end a lock. */
    private static final long VALIDITY_MS = Options.TIME_MAX.toMillis();

    private static final long UNBLOCKED = Long.MIN_VALUE;
    private static final String OUTAGE = "the test has called makeUnavailable()";

    private final Mutex mutex = new Mutex();
    private final TestTimers timers = new TestTimers(mutex);
    private final Map<Caller, Claim> claims = new LinkedHashMap<>();
    private final Map<String, Key> keys = new HashMap<>(); // only those that are in use
    private boolean isAvailable = true;
    private long lastFence = System.currentTimeMillis() * 1000; // as large as real fencing tokens

    //     WAITING --> HELD --> LOST
    private enum State { WAITING, HELD, LOST }

    /** A client, and the id of one of its requests. */
    private record Caller(TestTransport client, Object id) {
        void reply(Map<String, Object> result) {
            client.deliver(Map.of("id", id, "result", result));
        }

        void fail(String message, Map<String, Object> data) {
            client.deliver(Map.of("id", id, "error", Map.of("message", message, "data", data)));
        }

        void report(String event, Map<String, Object> details) {
            Map<String, Object> params = new HashMap<>(details);
            params.put("lock", id);
            client.deliver(Map.of("method", event, "params", params));
        }
    }

    /** A request for a lock, from its arrival until its unlock. */
    private final class Claim {
        final Caller caller;
        final TestTerms terms;
        final List<String> names;
        final Timer limit = timers.create(); // ends the wait, and later the time of maxHold
        final Timer expiry = timers.create(); // runs while the lease is not being renewed
        State state = State.WAITING;
        int acquiredCount; // how many keys the claim has acquired, in the order of the names
        long grantedMs;
        String note = "";
        Map<String, Object> loss; // the data of the error not_held; null unless the claim is lost

        Claim(Caller caller, TestTerms terms) {
            this.caller = caller;
            this.terms = terms;
            names = terms.keys();
        }

        Key nextKey() {
            return key(names.get(acquiredCount));
        }
    }

    private final class Key {
        final String name;
        final Set<Claim> holders = new LinkedHashSet<>();
        final Set<Claim> queue = new LinkedHashSet<>();
        final Timer cooldown = timers.create();
        long blockedUntilMs = UNBLOCKED; // Clock.NEVER after makeBusy

        Key(String name) {
            this.name = name;
        }

        boolean hasRoomFor(TestTerms terms) {
            if (holders.isEmpty()) {
                return true;
            }
            return terms.kind() == first(holders).terms.kind() && switch (terms.kind()) {
                case EXCLUSIVE -> false;
                case SHARED -> true;
                case SEMAPHORE -> usedPermits() + terms.permits() <= terms.limit();
            };
        }

        private long usedPermits() {
            return holders.stream().mapToLong(holder -> holder.terms.permits()).sum();
        }
    }

    Mutex mutex() {
        return mutex;
    }

    // --- the calls of the test ---

    void makeBusy(String name) {
        Key key = key(name);
        if (!key.holders.isEmpty()) {
            throw new IllegalStateException("cannot make " + Json.format(name)
                    + " busy: a client holds it, or waits for it together with other keys");
        }
        key.cooldown.cancel();
        key.blockedUntilMs = Clock.NEVER;
    }

    void makeFree(String name) {
        Key key = key(name);
        key.cooldown.cancel();
        key.blockedUntilMs = UNBLOCKED;
        serve(name);
    }

    void lose(String name) {
        Key key = key(name);
        List<Claim> losers =
                key.holders.stream().filter(claim -> claim.state != State.WAITING).toList();
        if (losers.isEmpty()) {
            throw new IllegalStateException(
                    "cannot lose " + Json.format(name) + ": no client holds it");
        }
        for (Claim claim : losers) {
            key.holders.remove(claim);
            reportLoss(claim, "forced", name);
        }
        serve(name);
    }

    void setAvailable(boolean isNowAvailable) {
        if (isAvailable == isNowAvailable) {
            return;
        }
        isAvailable = isNowAvailable;
        claims.values().stream().filter(claim -> claim.state == State.HELD)
                .forEach(isAvailable ? this::resumeRenewals : this::stopRenewals);
        List.copyOf(keys.keySet()).forEach(this::serve);
    }

    /** Grants no more locks, so that the end of one client passes no key to another. */
    void stop() {
        isAvailable = false;
        timers.stop();
    }

    // --- the requests of the clients ---

    void handle(TestTransport client, JsonObject request) {
        Caller caller = new Caller(client, request.members().get("id"));
        JsonObject params = request.object("params");
        TestTerms terms = new TestTerms(params);
        try {
            terms.check();
        } catch (IllegalArgumentException e) {
            caller.fail(e.getMessage(), Map.of("reason", "invalid_params"));
            return;
        }
        Claim claim = claims.get(new Caller(client, params.number("lock")));
        switch (request.text("method")) {
            case "hello" -> caller.reply(Map.of("defaults",
                    Map.of("now_ms", Clock.nowMs(), "wait_ms", TestTerms.DEFAULT_WAIT_MS)));
            case "lock" -> handleLock(new Claim(caller, terms));
            case "unlock" -> handleUnlock(caller, claim, params);
            case "refresh" -> handleRefresh(caller, claim, params);
            case "watch" -> handleWatch(caller, params.text("key"));
            default -> throw new AssertionError(request);
        }
    }

    private void handleLock(Claim claim) {
        claims.put(claim.caller, claim);
        long waitMs = claim.terms.waitMs();
        if (waitMs != 0 && waitMs != Clock.NEVER) {
            limitWait(claim, Clock.nowMs() + waitMs);
        }
        advance(claim);
    }

    private void handleUnlock(Caller caller, Claim claim, JsonObject params) {
        boolean hadGrant = params.flag("had", true);
        if (requireHeld(caller, claim)) {
            boolean hasSucceeded = params.has("exit_status") && params.number("exit_status") == 0;
            long cooldownMs = hadGrant ? claim.terms.cooldownMs(hasSucceeded) : 0;
            end(claim, Math.max(cooldownMs, params.number("at_least_ms")));
            caller.reply(Map.of());
        } else if (claim != null) {
            end(claim, hadGrant ? claim.terms.cooldownMs(false) : 0);
        }
    }

    private void handleRefresh(Caller caller, Claim claim, JsonObject params) {
        if (!requireHeld(caller, claim)) {
            return;
        }
        if (isAvailable) {
            applyChanges(claim, params);
            caller.reply(describeValidity());
        } else {
            reportOutage(caller);
        }
    }

    /** Like the daemon, this knows a holder of its own host even in an outage. */
    private void handleWatch(Caller caller, String name) {
        Key key = keys.getOrDefault(name, new Key(name));
        boolean isHeldHere = key.holders.stream().anyMatch(claim -> claim.state == State.HELD);
        if (!isHeldHere && !isAvailable) {
            reportOutage(caller);
        } else if (isHeldHere || key.blockedUntilMs == Clock.NEVER) {
            caller.reply(Map.of("holder", Map.of()));
        } else {
            caller.reply(Map.of());
        }
    }

    private static void reportOutage(Caller caller) {
        caller.fail("Redis is unavailable", Map.of("reason", "unavailable", "last_error", OUTAGE));
    }

    /** Fails the request and returns false, unless the claim exists and is held. */
    private static boolean requireHeld(Caller caller, Claim claim) {
        if (claim != null && claim.state == State.HELD) {
            return true;
        }
        boolean isLost = claim != null && claim.state == State.LOST;
        caller.fail(Failure.RELEASED.message(),
                isLost ? claim.loss : Map.of("reason", "not_held", "why", "released"));
        return false;
    }

    // --- waiting ---

    /** Acquires the claim's next keys, and then grants, refuses or queues the claim. */
    private void advance(Claim claim) {
        while (claim.acquiredCount < claim.names.size()) {
            if (!claim.nextKey().queue.isEmpty() || !acquireNextKey(claim)) {
                enqueue(claim);
                return;
            }
        }
        grant(claim);
    }

    private boolean acquireNextKey(Claim claim) {
        Key key = claim.nextKey();
        if (!isAvailable || Clock.nowMs() < key.blockedUntilMs || !key.hasRoomFor(claim.terms)) {
            return false;
        }
        key.queue.remove(claim);
        key.holders.add(claim);
        claim.acquiredCount++;
        return true;
    }

    private void enqueue(Claim claim) {
        if (claim.terms.waitMs() == 0 || failsFast(claim)) {
            refuse(claim, obstacleOf(claim));
        } else {
            claim.nextKey().queue.add(claim);
            claim.nextKey().holders.forEach(this::reportWanted);
        }
    }

    /** Passes the key to waiting claims, in their order. */
    private void serve(String name) {
        Key key = key(name);
        while (!key.queue.isEmpty()) {
            Claim claim = first(key.queue);
            if (!acquireNextKey(claim)) {
                break;
            }
            advance(claim);
        }
        if (!isAvailable) {
            // They all leave the queue first, because each refusal serves the key again.
            List<Claim> refused = key.queue.stream().filter(this::failsFast).toList();
            refused.forEach(key.queue::remove);
            refused.forEach(claim -> refuse(claim, "unavailable"));
        }
        if (key.holders.isEmpty() && key.queue.isEmpty() && key.blockedUntilMs == UNBLOCKED) {
            keys.remove(name, key);
        }
    }

    private void limitWait(Claim claim, long deadlineMs) {
        claim.limit.set(Math.min(SHORT_WAIT_MS, deadlineMs - Clock.nowMs()), () -> {
            boolean isHopeless = isInOutage(claim) || claim.nextKey().blockedUntilMs > deadlineMs;
            if (isHopeless || Clock.nowMs() >= deadlineMs) {
                refuse(claim, "timeout");
            } else {
                limitWait(claim, deadlineMs);
            }
        });
    }

    /** Returns whether the outage is in the claim's way. A holder counts first. */
    private boolean isInOutage(Claim claim) {
        return !isAvailable && claim.nextKey().hasRoomFor(claim.terms);
    }

    private boolean failsFast(Claim claim) {
        return claim.terms.params().has("fail_fast") && isInOutage(claim);
    }

    private String obstacleOf(Claim claim) {
        return isInOutage(claim) ? "unavailable" : "held";
    }

    private void refuse(Claim claim, String reason) {
        Key key = claim.nextKey();
        Map<String, Object> data = new HashMap<>(
                Map.of("reason", reason, "cause", obstacleOf(claim), "key", key.name));
        if (isInOutage(claim)) {
            data.put("last_error", OUTAGE);
            claim.caller.fail("Redis is unavailable", data);
        } else {
            data.put("holder", describeHolder(key));
            claim.caller.fail("somebody else holds the lock", data);
        }
        end(claim, 0);
    }

    /** Returns null if the key only has a cooldown. */
    private static Map<String, Object> describeHolder(Key key) {
        if (key.holders.isEmpty()) {
            return key.blockedUntilMs == Clock.NEVER ? Map.of("host", "localhost") : null;
        }
        Claim holder = first(key.holders);
        long heldMs = holder.state == State.WAITING ? 0 : Clock.nowMs() - holder.grantedMs;
        return Map.of("host", "localhost", "user", "test", "pid", ProcessHandle.current().pid(),
                "note", holder.note, "held_ms", heldMs);
    }

    // --- holding ---

    private void grant(Claim claim) {
        claim.limit.cancel();
        claim.state = State.HELD;
        claim.grantedMs = Clock.nowMs();
        applyChanges(claim, claim.terms.params());
        Map<String, Object> fences = new HashMap<>();
        claim.names.forEach(name -> fences.put(name, ++lastFence));
        Map<String, Object> result = new HashMap<>(describeValidity());
        result.put("fences", fences);
        claim.caller.reply(result);
        reportWanted(claim);
    }

    private static Map<String, Object> describeValidity() {
        return Map.of("ttl_ms", VALIDITY_MS, "valid_until_ms", Clock.nowMs() + VALIDITY_MS);
    }

    /** Applies the parameters that both a lock and a refresh can have. */
    private void applyChanges(Claim claim, JsonObject params) {
        if (params.has("note")) {
            claim.note = params.text("note");
        }
        if (params.has("max_hold_ms")) {
            claim.limit.set(params.number("max_hold_ms"), () -> {
                reportLoss(claim, "max_hold", claim.names.get(0));
                claim.expiry.set(claim.terms.ttlMs(), () -> expire(claim));
            });
        }
    }

    private void stopRenewals(Claim claim) {
        long safeMs = claim.terms.ttlMs() * 3 / 5;
        claim.expiry.set(safeMs, () -> {
            claim.caller.report("at_risk", Map.of());
            claim.expiry.set(claim.terms.ttlMs() - safeMs, () -> expire(claim));
        });
    }

    private void resumeRenewals(Claim claim) {
        claim.expiry.cancel();
        claim.caller.report("safe", describeValidity());
    }

    private void reportWanted(Claim claim) {
        if (claim.state == State.HELD && claim.terms.params().has("wanted")
                && claim.names.stream().anyMatch(name -> !key(name).queue.isEmpty())) {
            claim.caller.report("wanted", Map.of());
        }
    }

    private static void reportLoss(Claim claim, String why, String name) {
        if (claim.state == State.HELD) {
            claim.state = State.LOST;
            claim.loss = Map.of("reason", "not_held", "why", why, "key", name);
            claim.caller.report("lost", Map.of("reason", why, "key", name));
        }
    }

    private void expire(Claim claim) {
        reportLoss(claim, "expired", claim.names.get(0));
        leaveKeys(claim, claim.terms.cooldownMs(false));
    }

    private void end(Claim claim, long cooldownMs) {
        claims.remove(claim.caller);
        leaveKeys(claim, cooldownMs);
    }

    /** The cooldown counts from the grant, so a claim that has only waited leaves none. */
    private void leaveKeys(Claim claim, long cooldownMs) {
        claim.limit.cancel();
        claim.expiry.cancel();
        long nowMs = Clock.nowMs();
        long freeAtMs = claim.state == State.WAITING ? nowMs : claim.grantedMs + cooldownMs;
        for (String name : claim.names) {
            Key key = key(name);
            key.queue.remove(claim);
            if (key.holders.remove(claim) && freeAtMs > nowMs) {
                key.blockedUntilMs = freeAtMs;
                key.cooldown.set(freeAtMs - nowMs, () -> makeFree(name));
            }
        }
        claim.names.forEach(this::serve);
    }

    private Key key(String name) {
        return keys.computeIfAbsent(name, Key::new);
    }

    private static Claim first(Set<Claim> ordered) {
        return ordered.iterator().next();
    }
}
