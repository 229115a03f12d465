// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** A process of a test. */
record Child(Process process) {
    String readLine() throws IOException {
        return process.inputReader(UTF_8).readLine();
    }

    /** Types a line, and returns the next line of output. */
    String ask(String line) throws IOException {
        type(line);
        return readLine();
    }

    void type(String line) throws IOException {
        process.outputWriter(UTF_8).append(line).append('\n').flush();
    }

    /** Returns the whole output of a process that ends by itself. */
    String finish() throws Exception {
        String output = new String(process.getInputStream().readAllBytes(), UTF_8);
        process.waitFor();
        return output;
    }

    void signal(String name) throws Exception {
        String script = "kill -" + name + " " + process.pid();
        assertEquals(0, new ProcessBuilder("sh", "-c", script).start().waitFor());
    }

    void stop() throws Exception {
        signal("STOP");
        Path stat = Path.of("/proc/" + process.pid() + "/stat");
        Fixture.await(() -> Files.readString(stat).contains(") T "));
    }

    void kill() throws InterruptedException {
        process.destroyForcibly().waitFor();
    }
}
