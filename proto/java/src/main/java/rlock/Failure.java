// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.Comparator;
import java.util.List;
import java.util.stream.Collectors;

/**
 * An error in the terms of the protocol. It becomes an exception in the caller's thread, so that
 * the stack trace shows the call.
 */
record Failure(String reason, String why, String message, JsonObject data) {
    static final Failure CLOSED = ofOutage("the client was closed");
    static final Failure NO_REPLY = ofOutage("rlockd has not replied");
    static final Failure RELEASED =
            new Failure("not_held", "released", "the lock was released before", JsonObject.EMPTY);
    static final Failure INTERRUPTED_JOB =
            new Failure("cancelled", "", "interrupted before the job began", JsonObject.EMPTY);

    private static final int SHOWN_KEYS_MAX = 5;

    static Failure ofReply(JsonObject reply) {
        JsonObject error = reply.object("error");
        JsonObject data = error.object("data");
        String why = data.text("why");
        Failure failure = new Failure(data.text("reason"), why, error.text("message"), data);
        return failure.isLoss() ? ofLoss(why, data) : failure;
    }

    static Failure ofOutage(String message) {
        return new Failure("unavailable", "", message, JsonObject.EMPTY);
    }

    static Failure ofLoss(String why) {
        return ofLoss(why, JsonObject.EMPTY);
    }

    static Failure ofLoss(String why, JsonObject data) {
        // The first use of + takes milliseconds, which would delay the notice of the loss.
        return new Failure("not_held", why, "the lock was lost: ".concat(why), data);
    }

    static String formatKeys(List<String> keys) {
        String shown = keys.stream()
                .limit(SHOWN_KEYS_MAX).map(Json::format).collect(Collectors.joining(", "));
        if (keys.size() > SHOWN_KEYS_MAX) {
            shown += ", and " + (keys.size() - SHOWN_KEYS_MAX) + " more";
        }
        return (keys.size() == 1 ? "[key " : "[keys ") + shown + "]";
    }

    RlockException toException(List<String> allKeys) {
        // The key that the daemon has named comes first.
        List<String> keys = allKeys.stream()
                .sorted(Comparator.comparing(key -> !key.equals(data.text("key")))).toList();
        if (isLoss()) {
            return new LostException(this, keys);
        }
        return switch (reason.equals("timeout") ? data.text("cause") : reason) {
            case "held" -> new HeldException(this, keys);
            case "unavailable", "shutting_down" -> new UnavailableException(this, keys);
            default -> new RlockException(this, keys);
        };
    }

    /** Returns the message, with the details that the daemon has sent beside it. */
    String describe() {
        // These messages name parameters of the protocol, which the caller has not typed.
        String text = switch (reason) {
            case "timeout" -> "timed out waiting for the lock"
                    + (isForeign() ? ": the key is held by another program, without rlockd" : "");
            case "invalid_params" -> message
                    .replace("ttl_ms", "ttl(), in milliseconds,")
                    .replace("max_hold_ms", "maxHold(), in milliseconds,")
                    .replace("at_least_ms", "atLeast()")
                    .replace("with mode", "with shared()")
                    .replace(", or null", "");
            default -> message;
        };
        String lastError = data.text("last_error");
        if (!text.contains(lastError)) {
            text += ": " + lastError;
        }
        return text + Holder.parse(data).map(holder -> " (held by " + holder + ")").orElse("");
    }

    /** Returns whether a program without rlockd has the key in Redis. */
    boolean isForeign() {
        return data.flag("foreign", false);
    }

    private boolean isLoss() {
        return reason.equals("not_held") && !why.equals("released");
    }
}
