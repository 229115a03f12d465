// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Set;

/** The parameters of a request to the test double, with the daemon's defaults and checks. */
record TestTerms(JsonObject params) {
    static final long DEFAULT_WAIT_MS = 30_000;

    private static final long DEFAULT_TTL_MS = 120_000;
    private static final long TTL_MIN_MS = 100;
    private static final long PERMITS_MAX = 1_000_000;
    private static final String KEY_FORM = "a string of 1 to 512 bytes without control characters";

    enum Kind { EXCLUSIVE, SHARED, SEMAPHORE }

    /** Returns the keys in the order in which they are acquired, which prevents deadlocks. */
    List<String> keys() {
        if (params.members().get("keys") instanceof List<?> keys) {
            Comparator<String> byBytes =
                    Comparator.comparing(key -> key.getBytes(UTF_8), Arrays::compareUnsigned);
            return keys.stream().map(String.class::cast).sorted(byBytes).toList();
        }
        return params.has("key") ? List.of(params.text("key")) : List.of();
    }

    Kind kind() {
        if (params.has("limit")) {
            return Kind.SEMAPHORE;
        }
        return params.has("mode") ? Kind.SHARED : Kind.EXCLUSIVE;
    }

    long limit() {
        return params.number("limit");
    }

    long permits() {
        return params.number("permits", 1);
    }

    long ttlMs() {
        return params.number("ttl_ms", DEFAULT_TTL_MS);
    }

    /** A job is a single attempt, because it would wait only for the end of an outage. */
    long waitMs() {
        if (params.has("job")) {
            return 0;
        }
        boolean isSet = params.members().containsKey("wait_ms");
        return isSet ? params.number("wait_ms", Clock.NEVER) : DEFAULT_WAIT_MS;
    }

    /** The double has no calendar, so that no test depends on the time of day. */
    long cooldownMs(boolean hasSucceeded) {
        if (!params.has("job")) {
            return params.number("at_least_ms");
        }
        JsonObject job = params.object("job");
        return hasSucceeded || !job.has("on_success") ? job.number("once_per_ms") / 2 : 0;
    }

    /** Throws IllegalArgumentException for what the library sends, but a daemon refuses. */
    void check() {
        List<String> keys = keys();
        keys.forEach(TestTerms::checkKey);
        require(Set.copyOf(keys).size() == keys.size(),
                "keys must be an array of 1 to 32 different keys, each " + KEY_FORM);
        checkRange("ttl_ms", TTL_MIN_MS, Options.TTL_MAX.toMillis());
        checkRange("max_hold_ms", 1, Options.TIME_MAX.toMillis());
        checkRange("limit", 1, PERMITS_MAX);
        checkRange("permits", 1, PERMITS_MAX);
        if (params.has("limit")) {
            require(!params.has("mode"), "limit cannot be combined with mode");
            require(permits() <= limit(), "permits must not be more than the limit");
        } else {
            require(!params.has("permits"), "permits needs limit");
        }
        require(kind() == Kind.EXCLUSIVE || params.number("at_least_ms") == 0,
                "at_least_ms is allowed only for exclusive locks");
    }

    static void checkKey(String key) {
        require(key.chars().noneMatch(Character::isISOControl), "key must be " + KEY_FORM);
        require(!key.startsWith("rlockd:"),
                "invalid key: names that begin with rlockd: are reserved for the daemon");
    }

    private void checkRange(String name, long min, long max) {
        long value = params.number(name, min);
        require(min <= value && value <= max,
                name + " must be an integer from " + min + " to " + max);
    }

    private static void require(boolean isValid, String message) {
        if (!isValid) {
            throw new IllegalArgumentException(message);
        }
    }
}
