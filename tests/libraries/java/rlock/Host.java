// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/** A daemon with the shipped defaults, and a client of it. */
final class Host {
    private static final Path BUILD =
            Path.of(System.getenv().getOrDefault("RLOCK_BUILD", "build")).toAbsolutePath();

    final Path socket;
    final Rlock client;
    Child daemon;

    private final Stage stage;
    private final String name;

    Host(Stage stage, String name, String options) throws Exception {
        this.stage = stage;
        this.name = name;
        socket = stage.directory.resolve(name + ".sock");
        client = new Rlock(socket);
        Files.writeString(stage.directory.resolve(name + ".conf"),
                "[redis]\nurl = unix://%s/redis.sock\n[listen]\nsocket = %s\n%s\n"
                        .formatted(stage.directory, socket, options));
        startDaemon();
    }

    void startDaemon() throws Exception {
        String script = "exec \"$0\" -c $1.conf 2>>$1.log";
        daemon = start(List.of("sh", "-c", script, BUILD + "/rlockd", name));
        assertEquals("up\n", rlock("run", "-q", "-w", "60", "--connect-wait", "60", "ready-" + name,
                "echo", "up"));
    }

    /** Fails if the daemon has crashed. */
    void end() throws Exception {
        String log = Files.readString(stage.directory.resolve(name + ".log"));
        assertTrue(daemon.process().isAlive(), log);
        client.close();
    }

    Child start(List<String> command) throws IOException {
        return stage.start(socket, command);
    }

    String rlock(String... arguments) throws Exception {
        return start(Stream.concat(Stream.of(BUILD + "/rlock"), Stream.of(arguments)).toList())
                .finish();
    }

    /** Calls a method on a connection of its own, and returns the result. */
    JsonObject call(String method, Map<String, Object> params) throws IOException {
        try (Wire wire = new Wire(SocketChannel.open(UnixDomainSocketAddress.of(socket)))) {
            wire.send(Map.of("jsonrpc", "2.0", "id", 1, "method", method, "params", params));
            return wire.receive().object("result");
        }
    }

    JsonObject inspect(String key) throws IOException {
        return call("inspect", Map.of("key", key));
    }

    long stat(String counter) throws IOException {
        return call("stats", Map.of()).number(counter);
    }

    void forceUnlock(String key) throws IOException {
        assertEquals(key, call("force_unlock", Map.of("key", key)).text("key"));
    }

    void awaitWaiters(long count) throws Exception {
        Fixture.await(() -> stat("claims_waiting") == count);
    }

    void awaitState(String key, String state) throws Exception {
        Fixture.await(() -> inspect(key).text("state").equals(state));
    }

    /** Waits until a job has this state, and returns its record. */
    JsonObject awaitJob(String key, String state) throws Exception {
        Fixture.await(() -> job(key).text("state").equals(state));
        return job(key);
    }

    boolean isTaken(String key) {
        Optional<Lease> lease = client.tryAcquire(key, DEFAULT);
        lease.ifPresent(Lease::close);
        return lease.isEmpty();
    }

    private JsonObject job(String key) throws IOException {
        List<?> jobs = (List<?>) call("jobs", Map.of("key", key)).members().get("jobs");
        return jobs == null || jobs.isEmpty() ? JsonObject.EMPTY : (JsonObject) jobs.get(0);
    }
}
