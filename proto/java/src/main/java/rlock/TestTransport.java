// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.io.IOException;
import java.net.ProtocolException;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * The transport to the test double, whose connection never breaks. The broker handles a request at
 * once, but only queues its own messages, so it never needs the mutex of a session.
 */
final class TestTransport implements Transport {
    private final TestBroker broker;
    private final Queue<String> input = new ConcurrentLinkedQueue<>();
    private final Semaphore wakeUps = new Semaphore(0);

    TestTransport(TestBroker broker) {
        this.broker = broker;
    }

    /** Passes a message of the broker to the client. */
    void deliver(Map<String, Object> message) {
        input.add(Json.format(message));
        wakeUp();
    }

    @Override
    public void connect() { }

    @Override
    public void send(String line) {
        try {
            JsonObject request = JsonParser.parse(line);
            broker.mutex().run(() -> broker.handle(this, request));
        } catch (ProtocolException e) {
            throw new AssertionError(e);
        }
    }

    @Override
    public void transfer(LineHandler handler) throws IOException {
        for (String line = input.poll(); line != null; line = input.poll()) {
            handler.handle(line);
        }
    }

    @Override
    public void disconnect() { }

    @Override
    public void await(long timeoutMs) throws InterruptedException {
        if (wakeUps.tryAcquire(timeoutMs, TimeUnit.MILLISECONDS)) {
            wakeUps.drainPermits();
        }
    }

    @Override
    public void wakeUp() {
        wakeUps.release();
    }

    @Override
    public void close() { }

    @Override
    public String toString() {
        return "TestDaemon";
    }
}
