// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.io.Closeable;
import java.io.IOException;

/**
 * Carries lines between a session and its daemon, over one connection at a time. Its text is the
 * daemon's address. Only {@link #await} blocks.
 */
interface Transport extends Closeable {
    interface LineHandler {
        void handle(String line) throws IOException;
    }

    void connect() throws IOException;

    void send(String line);

    /** Writes what is pending, and passes on all lines that have arrived. */
    void transfer(LineHandler handler) throws IOException;

    /** Ends the connection, if there is one. A line's handler is allowed to call this. */
    void disconnect();

    /** Waits for something to transfer. The timeout is positive, or {@link Clock#NEVER}. */
    void await(long timeoutMs) throws IOException, InterruptedException;

    /** Ends the present call of {@link #await}, or else the next one. */
    void wakeUp();
}
