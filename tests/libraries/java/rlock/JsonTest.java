// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** The library's own JSON. The random tests have a fixed seed. */
class JsonTest {
    private static final String SAMPLE = (" { 'a' : [ 1, -2.5e3, true, false, null, [ ], { } ],"
            + " 'text': '\\b\\f\\n\\r\\t\\/\\\\\\'\\u00Fc', 'n': 9007199254740993 }")
            .replace('\'', '"');

    private final Random random = new Random(1);

    @Test
    void parsesEveryKindOfValue() throws ProtocolException {
        JsonObject message = JsonParser.parse(SAMPLE);
        assertEquals("[1, -2500.0, true, false, null, [], " + JsonObject.EMPTY + "]",
                message.members().get("a").toString());
        assertEquals("\b\f\n\r\t/\\\"ü", message.text("text"));
        assertEquals(9_007_199_254_740_993L, message.number("n"));
    }

    @Test
    void everyTextSurvivesOnOneLine() throws ProtocolException {
        for (int i = 0; i < 5000; i++) {
            int[] codes = random.ints(8, 0, 1 << (6 + i % 15)).toArray();
            String text = new String(codes, 0, codes.length);
            String line = new String(Json.format(Map.of(text, text)).getBytes(UTF_8), UTF_8);
            assertTrue(line.chars().noneMatch(Character::isISOControl), line);
            assertEquals(Map.of(text, text), JsonParser.parse(line).members());
        }
    }

    @Test
    void refusesWhatIsMalformed() {
        List<String> lines = new ArrayList<>(List.of("[]", "{}x", "{'a':1,}", "{'a':[1 2]}",
                "{'a' 1}", "{'a':-}", "{'a':'\\x'}", "{'a':" + "[".repeat(100_000)));
        IntStream.range(0, SAMPLE.length()).forEach(end -> lines.add(SAMPLE.substring(0, end)));
        for (String line : lines) {
            assertThrows(ProtocolException.class, () -> JsonParser.parse(line.replace('\'', '"')));
        }
    }

    /** Any other exception would end the session's thread. */
    @Test
    void damageCausesOnlyProtocolExceptions() {
        int refusals = 0;
        for (int i = 0; i < 10_000; i++) {
            char[] line = SAMPLE.toCharArray();
            for (int changes = 0; changes <= i % 3; changes++) {
                line[random.nextInt(line.length)] = SAMPLE.charAt(random.nextInt(line.length));
            }
            try {
                JsonParser.parse(new String(line));
            } catch (ProtocolException e) {
                refusals++;
            }
        }
        assertTrue(refusals > 1000 && refusals < 10_000);
    }
}
