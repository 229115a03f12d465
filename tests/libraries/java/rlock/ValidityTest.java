// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The time line of a lock whose daemon is silent, in virtual time. */
class ValidityTest {
    private final Validity validity = new Validity();

    @BeforeEach
    void grant() {
        validity.update(30_000, 30_000);
    }

    @Test
    void asksWarnsAndExpires() {
        assertEquals(15_000, validity.dueMs());
        assertAdvance(15_000, Validity.Phase.ASKED, 18_000);
        validity.update(30_000, 15_000); // a reply without a renewal changes nothing
        assertAdvance(18_000, Validity.Phase.WARNED, 30_000);
        assertEquals(Validity.Phase.EXPIRED, validity.advance(30_000));
    }

    @Test
    void eachLongPauseGivesTheDaemonASecond() {
        assertAdvance(29_999, Validity.Phase.ASKED, 30_999);
        assertAdvance(30_999, Validity.Phase.WARNED, 30_999);
        assertAdvance(90_000, Validity.Phase.ASKED, 91_000);
        validity.update(115_000, 25_000);
        assertAdvance(100_000, Validity.Phase.ASKED, 103_000);
    }

    @Test
    void shortPausesCannotPutOffALoss() {
        assertAdvance(40_000, Validity.Phase.ASKED, 41_000);
        assertAdvance(41_300, Validity.Phase.WARNED, 41_600);
        assertEquals(Validity.Phase.EXPIRED, validity.advance(41_900));
    }

    private void assertAdvance(long nowMs, Validity.Phase phase, long dueMs) {
        assertEquals(phase, validity.advance(nowMs));
        assertEquals(dueMs, validity.dueMs());
    }
}
