// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.io.IOException;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;

/** A grant that crosses the withdrawal of its request leaves no cooldown. */
class WithdrawalTest extends Stage {
    private enum Cause { INTERRUPT, TIMEOUT, CLOSE }

    /** A request whose grant begins a cooldown. */
    private interface Call {
        boolean succeeds(Rlock client, String key) throws InterruptedException;
    }

    private static final List<Call> CALLS = List.of(
            WithdrawalTest::lockWithCooldown,
            (client, key) -> client.runJob(key, DAILY, () -> { }));

    @Test
    void withADaemon() throws Exception {
        checkAllWithdrawals(() -> new SocketTransport(one.socket));
    }

    @Test
    void withTheDouble() throws Exception {
        TestBroker broker = new TestBroker();
        try {
            checkAllWithdrawals(() -> new TestTransport(broker));
        } finally {
            broker.mutex().run(broker::stop);
        }
    }

    private static boolean lockWithCooldown(Rlock client, String key) throws InterruptedException {
        client.acquire(key, DEFAULT.atLeast(ofHours(1))).close();
        return true;
    }

    private static void checkAllWithdrawals(Supplier<Transport> transports) throws Exception {
        for (Cause cause : Cause.values()) {
            for (Call call : CALLS) {
                String key = cause + "/" + CALLS.indexOf(call);
                withdrawAfterTheGrant(new GrantDropper(transports.get()), cause, call, key);
                try (Rlock next = new Rlock(transports.get())) {
                    assertTrue(call.succeeds(next, key), key);
                    assertFalse(next.tryAcquire(key, DEFAULT).isPresent(), key);
                }
            }
        }
    }

    private static void withdrawAfterTheGrant(
            GrantDropper transport, Cause cause, Call call, String key) throws Exception {
        Rlock client = new Rlock(transport);
        Task<Boolean> task = spawn(() -> call.succeeds(client, key));
        await(() -> !transport.grants.isEmpty());
        switch (cause) {
            case INTERRUPT -> task.thread().interrupt();
            case TIMEOUT -> {
                pass(ofMinutes(4).toMillis());
                transport.wakeUp();
            }
            case CLOSE -> client.close();
        }
        task.failure(Exception.class);
        client.close(); // waits for the reply to the withdrawal
    }

    /** To the client, each grant seems to be still on its way. */
    private record GrantDropper(Transport inner, Queue<String> grants) implements Transport {
        GrantDropper(Transport inner) {
            this(inner, new ConcurrentLinkedQueue<>());
        }

        @Override
        public void transfer(LineHandler handler) throws IOException {
            inner.transfer(line -> {
                if (JsonParser.parse(line).object("result").has("fences")) {
                    grants.add(line);
                } else {
                    handler.handle(line);
                }
            });
        }

        @Override
        public void connect() throws IOException {
            inner.connect();
        }

        @Override
        public void send(String line) {
            inner.send(line);
        }

        @Override
        public void disconnect() {
            inner.disconnect();
        }

        @Override
        public void await(long timeoutMs) throws IOException, InterruptedException {
            inner.await(timeoutMs);
        }

        @Override
        public void wakeUp() {
            inner.wakeUp();
        }

        @Override
        public void close() throws IOException {
            inner.close();
        }
    }
}
