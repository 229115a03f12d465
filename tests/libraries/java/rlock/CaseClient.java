// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofMillis;
import static rlock.Options.DEFAULT;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.logging.Logger;

/** Runs proto/cases.txt: one call and one outcome a line. It borrows the library's JSON classes. */
final class CaseClient {
    private static final Logger LOGGER = Logger.getLogger("rlock");
    private static final BufferedReader INPUT =
            new BufferedReader(new InputStreamReader(System.in, UTF_8));

    private final Rlock rlock;
    private Lease lease;

    CaseClient(Rlock rlock) {
        this.rlock = rlock;
    }

    public static void main(String[] args) throws Exception {
        LOGGER.setUseParentHandlers(false); // the test would take a warning for an outcome
        boolean isDouble = List.of(args).contains("--double");
        CaseClient client = new CaseClient(isDouble ? new TestDaemon().client() : new Rlock());
        for (String line = INPUT.readLine(); line != null; line = INPUT.readLine()) {
            print(client.outcomeOf(JsonParser.parse(line)));
        }
    }

    Map<String, Object> outcomeOf(JsonObject call) throws InterruptedException {
        try {
            return call(call);
        } catch (RlockException e) {
            return Map.of("error", e.reason(), "message", e.getMessage());
        } catch (IllegalArgumentException e) {
            return Map.of("error", "invalid_params", "message", e.getMessage());
        } catch (IOException e) {
            return Map.of("error", "work");
        }
    }

    private static void print(Map<String, Object> outcome) {
        System.out.println(Json.format(outcome));
    }

    private Map<String, Object> call(JsonObject call) throws InterruptedException, IOException {
        String name = call.text("call");
        Semaphore event = new Semaphore(0);
        switch (name) {
            case "lock" -> lease = acquire(call);
            case "refresh" -> lease.refresh();
            case "note" -> lease.setNote(call.text("note"));
            case "unlock" -> lease.close();
            case "lost" -> lease.onLost(event::release);
            case "wanted" -> lease.onWanted(event::release);
            default -> { }
        }
        return switch (name) {
            case "lock" -> Map.of("fence", lease.fence());
            case "job" -> Map.of("ran", runJob(call));
            case "is_held" -> Map.of("held", rlock.isHeld(call.text("key")));
            case "valid" -> Map.of("valid", lease.isValid());
            case "lost", "wanted" -> Map.of(name, event.tryAcquire(5, TimeUnit.MINUTES));
            default -> Map.of();
        };
    }

    private boolean runJob(JsonObject call) throws IOException {
        JobOptions options = JobOptions.oncePer(ofMillis(call.number("once_per_ms")));
        if (call.has("overdue_ms")) {
            options = options.overdue(ofMillis(call.number("overdue_ms")));
        }
        if (call.has("on_success")) {
            options = options.onSuccess();
        }
        String work = call.has("work") ? call.text("work") : "returns";
        return rlock.runJob(call.text("key"), options, () -> perform(work));
    }

    private static void perform(String work) throws IOException {
        switch (work) {
            case "fails" -> throw new IOException("the work has failed");
            case "exits" -> System.exit(0);
            case "waits" -> {
                print(Map.of("working", true));
                INPUT.readLine();
            }
            default -> { }
        }
    }

    Lease acquire(JsonObject call) throws InterruptedException {
        Options options = DEFAULT;
        for (String name : call.members().keySet()) {
            long number = call.number(name);
            options = switch (name) {
                case "wait_ms" -> options.waitFor(ofMillis(number));
                case "ttl_ms" -> options.ttl(ofMillis(number));
                case "max_hold_ms" -> options.maxHold(ofMillis(number));
                case "at_least_ms" -> options.atLeast(ofMillis(number));
                case "limit" -> options.limit((int) number);
                case "permits" -> options.permits((int) number);
                case "note" -> options.note(call.text(name));
                case "shared", "mode" -> options.shared();
                case "wanted" -> options.wanted();
                default -> options;
            };
        }
        if (call.members().get("keys") instanceof List<?> keys) {
            return rlock.acquire(keys.stream().map(String.class::cast).toList(), options);
        }
        return rlock.acquire(call.text("key"), options);
    }
}
