// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.HexFormat;
import java.util.List;
import java.util.Map;

/** Writes maps, lists, strings, integers, booleans and null as JSON on one line. */
final class Json {
    private final StringBuilder out = new StringBuilder();

    private Json() { }

    static String format(Object value) {
        Json json = new Json();
        json.writeValue(value);
        return json.out.toString();
    }

    private void writeValue(Object value) {
        if (value instanceof String text) {
            writeString(text);
        } else if (value instanceof Map<?, ?> members) {
            writeObject(members);
        } else if (value instanceof List<?> elements) {
            writeArray(elements);
        } else {
            out.append(value);
        }
    }

    private void writeObject(Map<?, ?> members) {
        String separator = "";
        out.append('{');
        for (Map.Entry<?, ?> member : members.entrySet()) {
            out.append(separator);
            writeValue(member.getKey());
            out.append(':');
            writeValue(member.getValue());
            separator = ",";
        }
        out.append('}');
    }

    private void writeArray(List<?> elements) {
        String separator = "";
        out.append('[');
        for (Object element : elements) {
            out.append(separator);
            writeValue(element);
            separator = ",";
        }
        out.append(']');
    }

    private void writeString(String text) {
        out.append('"');
        for (int at = 0; at < text.length(); at += Character.charCount(text.codePointAt(at))) {
            int c = text.codePointAt(at);
            if (c == '"' || c == '\\') {
                out.append('\\').append((char) c);
            } else if (isUnprintable(c)) {
                out.append("\\u").append(HexFormat.of().toHexDigits((char) c));
            } else {
                out.appendCodePoint(c);
            }
        }
        out.append('"');
    }

    /** This is more than JSON requires, because messages and logs also quote their keys as JSON. */
    private static boolean isUnprintable(int c) {
        int type = Character.getType(c);
        return type == Character.CONTROL || type == Character.SURROGATE
                || type == Character.LINE_SEPARATOR || type == Character.PARAGRAPH_SEPARATOR;
    }
}
