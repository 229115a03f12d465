// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.Map;

/** An object in a message. A member that is missing, null or of another type reads as empty. */
record JsonObject(Map<String, Object> members) {
    static final JsonObject EMPTY = new JsonObject(Map.of());

    boolean has(String name) {
        return members.get(name) != null;
    }

    JsonObject object(String name) {
        return members.get(name) instanceof JsonObject object ? object : EMPTY;
    }

    String text(String name) {
        return members.get(name) instanceof String text ? text : "";
    }

    boolean flag(String name, boolean fallback) {
        return members.get(name) instanceof Boolean flag ? flag : fallback;
    }

    long number(String name) {
        return number(name, 0);
    }

    long number(String name, long fallback) {
        return members.get(name) instanceof Long number ? number : fallback;
    }
}
