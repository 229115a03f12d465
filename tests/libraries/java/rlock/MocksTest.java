// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static rlock.Options.DEFAULT;

import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** What a mock of the library needs: arguments that can be compared, and exceptions to throw. */
class MocksTest {
    // Effect of Options.equals(other), Effect of JobOptions.equals(other)
    @Test
    void optionsWithTheSameTermsAreEqual() {
        List<Object> options = listDifferentOptions();
        List<Object> copies = listDifferentOptions();
        for (int i = 0; i < options.size(); i++) {
            assertEquals(i, copies.indexOf(options.get(i)));
            assertEquals(options.get(i).hashCode(), copies.get(i).hashCode());
        }
        assertEquals(DEFAULT.ttl(ofDays(1)).shared(), DEFAULT.shared().ttl(ofHours(24)));
    }

    // Effect of RlockException(message, key, reason, why),
    // Effect of HeldException(message, key, holder), Effect of LostException(message, key, why),
    // Effect of UnavailableException(message, key)
    @Test
    void anExceptionHasItsArguments() {
        assertEquals("m//denied/", describe(new RlockException("m")));
        assertEquals("m/k/denied/w", describe(new RlockException("m", "k", "denied", "w")));
        assertEquals("m//not_held/expired", describe(new LostException("m")));
        assertEquals("m/k/not_held/forced", describe(new LostException("m", "k", "forced")));
        assertEquals("m//unavailable/", describe(new UnavailableException("m")));
        assertEquals("m/k/unavailable/", describe(new UnavailableException("m", "k")));

        Holder holder = new Holder("web1", "deploy", 7, "java", "", ofHours(1));
        assertEquals("m/k/held/", describe(new HeldException("m", "k", holder)));
        assertEquals(Optional.of(holder), new HeldException("m", "k", holder).holder());
        assertEquals(Optional.empty(), new HeldException("m").holder());
    }

    private static List<Object> listDifferentOptions() {
        JobOptions daily = JobOptions.oncePer(ofDays(1));
        return List.of(DEFAULT, DEFAULT.waitForever(), DEFAULT.waitFor(ofDays(1)), DEFAULT.limit(2),
                DEFAULT.limit(3), daily, daily.onSuccess(), daily.note("n"),
                JobOptions.oncePer(ofHours(1)));
    }

    private static String describe(RlockException e) {
        return String.join("/", e.getMessage(), e.key(), e.reason(), e.why());
    }
}
