// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Selector;
import java.nio.file.Path;

/** The transport to a real daemon. */
final class SocketTransport implements Transport {
    private final UnixDomainSocketAddress address;
    private final Selector selector;
    private Connection connection; // null while there is none

    SocketTransport(Path socket) {
        address = UnixDomainSocketAddress.of(socket);
        try {
            selector = Selector.open();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Override
    public void connect() throws IOException {
        connection = new Connection(address, selector);
    }

    @Override
    public void send(String line) {
        connection.send(line);
    }

    @Override
    public void transfer(LineHandler handler) throws IOException {
        connection.flush();
        connection.receive(handler);
    }

    @Override
    public void disconnect() {
        if (connection != null) {
            connection.close();
        }
        connection = null;
    }

    @Override
    public void await(long timeoutMs) throws IOException, InterruptedException {
        selector.select(key -> { }, timeoutMs == Clock.NEVER ? 0 : timeoutMs);
        if (Thread.interrupted()) { // or no later call would wait
            throw new InterruptedException();
        }
    }

    @Override
    public void wakeUp() {
        selector.wakeup();
    }

    @Override
    public void close() throws IOException {
        selector.close();
    }

    @Override
    public String toString() {
        return address.toString();
    }
}
