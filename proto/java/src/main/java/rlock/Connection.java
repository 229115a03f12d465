// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.EOFException;
import java.io.IOException;
import java.net.ConnectException;
import java.net.ProtocolException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.ArrayDeque;
import java.util.Queue;

/**
 * Lines on a Unix socket. The channel is non-blocking, because the JDK closes a blocking channel if
 * an interrupted thread uses it, and that would release the locks of all threads. An interrupt can
 * also come during a read or write, as from Future.cancel(true), so clearing the flag would not
 * help. Callers write by themselves. The session's thread waits in a Selector, reads, and writes
 * what did not fit into the socket.
 */
final class Connection {
    /** The longest message for this library, a grant of 32 long keys, has less than 80 KiB. */
    private static final int LINE_MAX = 128 * 1024;

    private final SocketChannel channel;
    private final SelectionKey key;
    private final Queue<ByteBuffer> output = new ArrayDeque<>();
    private final ByteBuffer input;

    Connection(UnixDomainSocketAddress address, Selector selector) throws IOException {
        channel = SocketChannel.open(StandardProtocolFamily.UNIX);
        try {
            channel.configureBlocking(false);
            if (!channel.connect(address) && !channel.finishConnect()) {
                throw new ConnectException("the connection was not accepted");
            }
            key = channel.register(selector, SelectionKey.OP_READ);
            // For a buffer in the heap, the JDK would keep a direct one in each reading thread.
            input = ByteBuffer.allocateDirect(LINE_MAX).flip();
        } catch (IOException | OutOfMemoryError e) {
            close();
            throw e;
        }
    }

    /** Writes a line. If the socket is full, the session's thread writes the rest. */
    void send(String line) {
        output.add(ByteBuffer.wrap(line.concat("\n").getBytes(UTF_8)));
        if (output.size() == 1) {
            flush();
        }
        if (!output.isEmpty()) {
            key.selector().wakeup();
        }
    }

    void flush() {
        while (!output.isEmpty() && write(output.element())) {
            output.remove();
        }
        key.interestOps(SelectionKey.OP_READ | (output.isEmpty() ? 0 : SelectionKey.OP_WRITE));
    }

    /** Passes on all lines that have arrived. The handler is allowed to close the connection. */
    void receive(Transport.LineHandler handler) throws IOException {
        boolean hasMore = true;
        while (hasMore && channel.isOpen()) {
            hasMore = read();
            for (int end = findLineEnd(); end >= 0 && channel.isOpen(); end = findLineEnd()) {
                byte[] line = new byte[end - input.position()];
                input.get(input.position(), line);
                handler.handle(new String(line, UTF_8));
                input.position(end + 1); // only now, so that a lack of memory loses no line
            }
            if (input.remaining() == LINE_MAX) {
                throw new ProtocolException("the reply is too long");
            }
        }
    }

    void close() {
        try {
            channel.close();
        } catch (IOException ignored) {
            // The descriptor is released all the same.
        }
    }

    /** Returns whether all bytes have been written. */
    private boolean write(ByteBuffer bytes) {
        try {
            channel.write(bytes);
            return !bytes.hasRemaining();
        } catch (IOException e) {
            // receive() reports the break, after the daemon's last messages.
            return false;
        }
    }

    /** Returns whether the socket might have more bytes than the buffer had room for. */
    private boolean read() throws IOException {
        input.compact();
        try {
            if (channel.read(input) < 0) {
                throw new EOFException("the daemon has closed it");
            }
            return !input.hasRemaining();
        } finally {
            input.flip();
        }
    }

    private int findLineEnd() {
        for (int i = input.position(); i < input.limit(); i++) {
            if (input.get(i) == '\n') {
                return i;
            }
        }
        return -1;
    }
}
