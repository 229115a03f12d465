// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;

/** Parses a message of the daemon into JsonObject, List, String, Long, Double, Boolean and null. */
final class JsonParser {
    private static final int DEPTH_MAX = 32;
    private static final int ESCAPE_DIGITS = 4;

    private final String text;
    private int at;

    private JsonParser(String text) {
        this.text = text;
    }

    static JsonObject parse(String line) throws ProtocolException {
        JsonParser parser = new JsonParser(line);
        parser.expect("{");
        JsonObject message = parser.parseObject(1);
        parser.skipAny(" \t\r");
        if (parser.at < line.length()) {
            throw malformed();
        }
        return message;
    }

    private Object parseValue(int depth) throws ProtocolException {
        if (depth > DEPTH_MAX) {
            throw malformed();
        }
        if (accept("\"")) {
            return parseString();
        }
        if (accept("{")) {
            return parseObject(depth + 1);
        }
        if (accept("[")) {
            return parseArray(depth + 1);
        }
        if (accept("true")) {
            return true;
        }
        if (accept("false")) {
            return false;
        }
        return accept("null") ? null : parseNumber();
    }

    private JsonObject parseObject(int depth) throws ProtocolException {
        Map<String, Object> members = new HashMap<>();
        while (!accept("}")) {
            if (!members.isEmpty()) {
                expect(",");
            }
            expect("\"");
            String name = parseString();
            expect(":");
            members.put(name, parseValue(depth));
        }
        return new JsonObject(members);
    }

    private List<Object> parseArray(int depth) throws ProtocolException {
        List<Object> elements = new ArrayList<>();
        while (!accept("]")) {
            if (!elements.isEmpty()) {
                expect(",");
            }
            elements.add(parseValue(depth));
        }
        return elements;
    }

    private String parseString() throws ProtocolException {
        StringBuilder string = new StringBuilder();
        for (char c = next(); c != '"'; c = next()) {
            string.append(c == '\\' ? parseEscape() : c);
        }
        return string.toString();
    }

    private char parseEscape() throws ProtocolException {
        char c = next();
        return switch (c) {
            case '"', '\\', '/' -> c;
            case 'b' -> '\b';
            case 'f' -> '\f';
            case 'n' -> '\n';
            case 'r' -> '\r';
            case 't' -> '\t';
            case 'u' -> parseCodeUnit();
            default -> throw malformed();
        };
    }

    private char parseCodeUnit() throws ProtocolException {
        for (int i = 0; i < ESCAPE_DIGITS; i++) {
            if (!HexFormat.isHexDigit(next())) {
                throw malformed();
            }
        }
        return (char) HexFormat.fromHexDigits(text, at - ESCAPE_DIGITS, at);
    }

    /** The daemon sends only integers today, but a later version might add other numbers. */
    private Number parseNumber() throws ProtocolException {
        int start = at;
        skipAny("0123456789+-.eE");
        try {
            return Long.parseLong(text, start, at, 10);
        } catch (NumberFormatException notLong) {
            try {
                return Double.parseDouble(text.substring(start, at));
            } catch (NumberFormatException e) {
                throw malformed();
            }
        }
    }

    /** Skips white space, and then the token if it comes next. */
    private boolean accept(String token) {
        skipAny(" \t\r");
        boolean isNext = text.startsWith(token, at);
        if (isNext) {
            at += token.length();
        }
        return isNext;
    }

    private void expect(String token) throws ProtocolException {
        if (!accept(token)) {
            throw malformed();
        }
    }

    private void skipAny(String characters) {
        while (at < text.length() && characters.indexOf(text.charAt(at)) >= 0) {
            at++;
        }
    }

    private char next() throws ProtocolException {
        if (at == text.length()) {
            throw malformed();
        }
        return text.charAt(at++);
    }

    private static ProtocolException malformed() {
        return new ProtocolException("the reply is not a JSON object");
    }
}
