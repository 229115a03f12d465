// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;

/** Gives each test a private Redis and two hosts. */
abstract class Stage extends Fixture {
    Child redis;
    Host one;
    Host two;

    /** The daemons' time zone. It is noon there, so no day ends during a test. */
    private final String zone = "NOON%+d".formatted(LocalTime.now(ZoneOffset.UTC).getHour() - 12);

    private final Queue<Child> children = new ConcurrentLinkedQueue<>();

    @BeforeEach
    void startServers() throws Exception {
        String server = System.getenv().getOrDefault("RLOCK_TEST_SERVER", "redis-server");
        redis = start(directory, List.of(server, "--port", "0", "--unixsocket", "redis.sock",
                "--save", "", "--logfile", "redis.log"));
        await(() -> Files.exists(directory.resolve("redis.sock")));
        one = new Host(this, "one", "");
        two = new Host(this, "two", "");
    }

    @AfterEach
    void endProcesses() throws Exception {
        try {
            one.end();
            two.end();
        } finally {
            for (Child child : children) {
                child.kill();
            }
        }
    }

    Child start(Path socket, List<String> command) throws IOException {
        ProcessBuilder builder = new ProcessBuilder(command).directory(directory.toFile());
        builder.environment().putAll(Map.of("RLOCK_SOCKET", socket.toString(), "TZ", zone));
        Child child = new Child(builder.redirectError(ProcessBuilder.Redirect.INHERIT).start());
        children.add(child);
        return child;
    }

    /** Returns the command for a class in tests/libraries/java/programs. */
    static List<String> java(String program) {
        return List.of(System.getProperty("java.home") + "/bin/java", "-Xmx32m", "-Xlog:disable",
                "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
                "-cp", System.getProperty("java.class.path"), program);
    }
}
