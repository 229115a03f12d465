// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.List;

/** Checks of the program's arguments. They throw IllegalArgumentException. */
final class Arguments {
    private static final int KEY_BYTES_MAX = 512;
    private static final int KEYS_MAX = 32;

    private Arguments() { }

    /** Returns a copy, in which a repeated key counts once. */
    static List<String> checkKeys(Collection<String> keys) {
        List<String> copy = List.copyOf(new LinkedHashSet<>(keys));
        if (copy.isEmpty() || copy.size() > KEYS_MAX) {
            throw new IllegalArgumentException(
                    "a lock must have 1 to " + KEYS_MAX + " keys, not " + copy.size());
        }
        copy.forEach(Arguments::checkKey);
        return copy;
    }

    static String checkKey(String key) {
        if (key.isEmpty()) {
            throw new IllegalArgumentException("a key must not be empty");
        }
        return checkText("a key", key, KEY_BYTES_MAX);
    }

    static String checkText(String name, String text, int bytesMax) {
        if (text.length() > bytesMax || text.getBytes(UTF_8).length > bytesMax) {
            throw new IllegalArgumentException(
                    name + " must have at most " + bytesMax + " bytes in UTF-8");
        }
        // UTF-8 would turn each lone surrogate into "?", so different keys would be one lock.
        if (text.codePoints().anyMatch(c -> Character.getType(c) == Character.SURROGATE)) {
            throw new IllegalArgumentException(
                    name + " must not contain a lone surrogate: " + Json.format(text));
        }
        if (text.indexOf('\0') >= 0) {
            throw new IllegalArgumentException(
                    name + " must not contain a NUL character: " + Json.format(text));
        }
        return text;
    }

    /** Rounds up, because the daemon takes 0 to mean "not at all". */
    static long toMillis(String method, Duration time, Duration max) {
        if (time.isNegative() || time.compareTo(max) > 0) {
            throw new IllegalArgumentException(method + "() needs a time that is neither negative"
                    + " nor above " + max.toDays() + (max.toDays() == 1 ? " day" : " days")
                    + ", not " + time);
        }
        return time.plusMillis(1).minusNanos(1).toMillis();
    }
}
