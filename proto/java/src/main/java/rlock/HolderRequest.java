// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;
import java.util.Map;

/**
 * Asks for the holder of a key. Unlike `inspect`, `watch` tells a holder on another host from a
 * lease that only lingers.
 */
final class HolderRequest extends Request {
    HolderRequest(Session session, String key) {
        super(session, List.of(key));
    }

    @Override
    String method() {
        return "watch";
    }

    @Override
    Map<String, Object> params() {
        return Map.of("key", keys().get(0));
    }

    @Override
    void handle(JsonObject reply) {
        JsonObject result = reply.object("result");
        if (result.has("last_error")) {
            refuse(new Failure("unavailable", "", "it is unknown whether the key is held", result));
        } else {
            settle(reply);
            session().forget(this);
        }
    }

    @Override
    long dueMs() {
        return createdMs() + session().link().replyTimeMs(1);
    }

    @Override
    void handleTimeout(long nowMs) {
        refuse(session().link().describeSilence());
    }

    void refuse(Failure cause) {
        fail(cause);
        session().forget(this);
    }
}
