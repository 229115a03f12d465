// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.BufferedReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.Test;

/** Debian's Quartz on three replicas. */
class QuartzTest extends Stage {
    private record Tick(long period, long endPeriod, String outcome) {
        static Tick parse(String line) {
            String[] words = line.split(" ");
            return new Tick(Long.parseLong(words[0]), Long.parseLong(words[1]), words[2]);
        }
    }

    private final Queue<Tick> ticks = new ConcurrentLinkedQueue<>();

    @Test
    void oneReplicaRunsInEachPeriodAndAFailureShows() throws Exception {
        need("the packages libquartz2-java", Files.exists(Path.of("/usr/share/java/quartz2.jar")));
        Path input = Files.createFile(directory.resolve("input"));
        for (Host host : List.of(one, two, new Host(this, "three", ""))) {
            BufferedReader output = host.start(java("QuartzReplica")).process().inputReader();
            spawnAction(() -> output.lines().map(Tick::parse).forEach(ticks::add));
        }
        await(() -> listCertainPeriods().size() >= 3);
        for (long period : listCertainPeriods()) {
            assertEquals(List.of("ran", "skipped", "skipped"), listOutcomes(period), "" + ticks);
        }
        await(() -> two.rlock("jobs", "report").contains(" ok"));

        Files.delete(input);
        await(() -> two.rlock("jobs", "report").contains("failed"));
    }

    /** On a busy machine, a call can be so late that it rightly counts for the next period. */
    private List<Long> listCertainPeriods() {
        return ticks.stream().map(Tick::period).distinct()
                .filter(period -> listOutcomes(period).size() == 3)
                .filter(period -> listOutcomes(period - 1).size() == 3)
                .toList();
    }

    /** Returns the outcomes of the calls that have ended within their period. */
    private List<String> listOutcomes(long period) {
        return ticks.stream()
                .filter(tick -> tick.period() == period && tick.endPeriod() == period)
                .map(Tick::outcome).sorted().toList();
    }
}
