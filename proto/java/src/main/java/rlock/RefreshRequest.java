// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;

/** A request that renews a lock, and can change its terms. */
final class RefreshRequest extends Request {
    private final LockRequest lock;
    private final Map<String, Object> changes;

    RefreshRequest(Session session, LockRequest lock, Map<String, Object> changes) {
        super(session, lock.keys());
        this.lock = lock;
        this.changes = changes;
    }

    @Override
    Optional<LockRequest> subject() {
        return Optional.of(lock);
    }

    @Override
    String method() {
        return "refresh";
    }

    @Override
    Map<String, Object> params() {
        Map<String, Object> params = new LinkedHashMap<>(changes);
        params.put("lock", lock.id());
        return params;
    }

    @Override
    void handle(JsonObject reply) {
        lock.handle(reply);
        settle(reply);
        session().forget(this);
    }

    @Override
    long dueMs() {
        return createdMs() + session().link().replyTimeMs(1);
    }

    @Override
    void handleTimeout(long nowMs) {
        fail(session().link().describeSilence());
        session().forget(this);
    }
}
