// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.time.Duration;
import java.util.Optional;

/**
 * The process that holds a lock. What its daemon does not know or disclose is empty or zero.
 *
 * @param host the name of its host
 * @param user the name of its user
 * @param pid its process id
 * @param command its command
 * @param note the note of its lock
 * @param heldFor how long it has held the lock
 */
public record Holder(
        String host, String user, long pid, String command, String note, Duration heldFor) {

    /** Reads the data of an error. */
    static Optional<Holder> parse(JsonObject data) {
        if (!data.has("holder")) {
            return Optional.empty();
        }
        JsonObject holder = data.object("holder");
        return Optional.of(new Holder(
                holder.text("host"), holder.text("user"), holder.number("pid"),
                holder.text("command"), holder.text("note"),
                Duration.ofMillis(holder.number("held_ms"))));
    }

    /** Returns a text such as "pid 712 of deploy on web1". */
    @Override
    public String toString() {
        return (pid == 0 ? "a process" : "pid " + pid)
                + (user.isEmpty() ? "" : " of " + user)
                + (host.isEmpty() ? "" : " on " + host);
    }
}
