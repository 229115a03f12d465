// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.time.Duration;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * The terms of a lock. Options are immutable: start with {@link #DEFAULT}, and use the copy that
 * each method returns. Times are rounded up to milliseconds.
 */
public final class Options {
    /** An exclusive lock, with the times of the daemon's configuration. */
    public static final Options DEFAULT = new Options(Map.of());

    static final Duration COOLDOWN_MAX = Duration.ofDays(7);
    static final Duration TIME_MAX = Duration.ofDays(3650);
    static final Duration TTL_MAX = Duration.ofDays(1);

    private static final int NOTE_BYTES_MAX = 256;

    private final Map<String, Object> params; // those of the method "lock"

    private Options(Map<String, Object> params) {
        this.params = params;
    }

    /**
     * Sets how long to wait for the lock.
     *
     * @param time zero or less for a single attempt; more than ten years for no limit
     * @return the changed options
     */
    public Options waitFor(Duration time) {
        if (time.compareTo(TIME_MAX) > 0) {
            return waitForever();
        }
        Duration wait = time.isNegative() ? Duration.ZERO : time;
        return with("wait_ms", Arguments.toMillis("waitFor", wait, TIME_MAX));
    }

    /**
     * Waits for the lock without a time limit.
     *
     * @return the changed options
     */
    public Options waitForever() {
        return with("wait_ms", null);
    }

    /**
     * Sets the expiry of the lease, which is how long others wait if this host dies. It does not
     * limit the work, because the daemon renews the lease.
     *
     * @param time from 100 milliseconds to a day
     * @return the changed options
     */
    public Options ttl(Duration time) {
        return with("ttl_ms", Arguments.toMillis("ttl", time, TTL_MAX));
    }

    /**
     * Takes the lock away after a time. Others get the key when the lease is closed, and at the
     * latest one ttl later.
     *
     * @param time counted from the grant, and more than zero
     * @return the changed options
     */
    public Options maxHold(Duration time) {
        return with("max_hold_ms", Arguments.toMillis("maxHold", time, TIME_MAX));
    }

    /**
     * Keeps the key of an exclusive lock locked for a time, even if it is released earlier.
     *
     * @param time counted from the grant, up to 7 days
     * @return the changed options
     */
    public Options atLeast(Duration time) {
        return with("at_least_ms", Arguments.toMillis("atLeast", time, COOLDOWN_MAX));
    }

    /**
     * Asks for a shared (read) lock.
     *
     * @return the changed options
     */
    public Options shared() {
        return with("mode", "shared");
    }

    /**
     * Uses the key as a semaphore.
     *
     * @param limit the number of its permits, across all hosts
     * @return the changed options
     */
    public Options limit(int limit) {
        return with("limit", limit);
    }

    /**
     * Acquires several permits of a semaphore, all or none.
     *
     * @param permits from 1 to the {@link #limit}
     * @return the changed options
     */
    public Options permits(int permits) {
        return with("permits", permits);
    }

    /**
     * Sets a text that {@code rlock list} shows.
     *
     * @param note at most 256 bytes in UTF-8
     * @return the changed options
     */
    public Options note(String note) {
        return with("note", Arguments.checkText("a note", note, NOTE_BYTES_MAX));
    }

    /**
     * Asks to be notified when others wait for the lock; see {@link Lease#onWanted}.
     *
     * @return the changed options
     */
    public Options wanted() {
        return with("wanted", true);
    }

    /**
     * Fails with {@link UnavailableException} instead of waiting for Redis.
     *
     * @return the changed options
     */
    public Options failFast() {
        return with("fail_fast", true);
    }

    /** Options are equal if they set the same terms, in any order. */
    @Override
    public boolean equals(Object other) {
        return other instanceof Options options && params.equals(options.params);
    }

    @Override
    public int hashCode() {
        return params.hashCode();
    }

    @Override
    public String toString() {
        return "Options " + Json.format(params);
    }

    Map<String, Object> params() {
        return params;
    }

    boolean has(String name) {
        return params.containsKey(name);
    }

    Options with(String name, Object value) {
        Map<String, Object> copy = new LinkedHashMap<>(params);
        copy.put(name, value);
        return new Options(Collections.unmodifiableMap(copy));
    }
}
