// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.util.Map;

/** Messages on a blocking socket. */
final class Wire implements AutoCloseable {
    private final SocketChannel channel;
    private final BufferedReader reader;

    Wire(SocketChannel channel) {
        this.channel = channel;
        reader = new BufferedReader(Channels.newReader(channel, UTF_8));
    }

    void send(Map<String, Object> message) throws IOException {
        write((Json.format(message) + "\n").getBytes(UTF_8));
    }

    void write(byte[] bytes) throws IOException {
        channel.write(ByteBuffer.wrap(bytes));
    }

    /** Returns null at the end of the stream. */
    JsonObject receive() throws IOException {
        String line = reader.readLine();
        return line == null ? null : JsonParser.parse(line);
    }

    @Override
    public void close() throws IOException {
        channel.close();
    }
}
