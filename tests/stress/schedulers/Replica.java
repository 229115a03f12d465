// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofSeconds;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import org.quartz.CronScheduleBuilder;
import org.quartz.Job;
import org.quartz.JobBuilder;
import org.quartz.JobExecutionContext;
import org.quartz.Scheduler;
import org.quartz.SchedulerException;
import org.quartz.TriggerBuilder;
import org.quartz.impl.StdSchedulerFactory;
import rlock.JobOptions;
import rlock.Rlock;
import rlock.RlockException;

/** A replica with Quartz; see schedulers.py. */
public final class Replica implements Job {
    private static final Rlock RLOCK = new Rlock();
    private static final BufferedReader INPUT =
            new BufferedReader(new InputStreamReader(System.in, UTF_8));

    public static void main(String[] args) throws IOException, SchedulerException {
        Scheduler scheduler = StdSchedulerFactory.getDefaultScheduler();
        String ticks = "0 0/" + System.getenv("TICK_MINUTES") + " * * * ?";
        prompt("ready");
        scheduler.scheduleJob(JobBuilder.newJob(Replica.class).build(), TriggerBuilder.newTrigger()
                .withSchedule(CronScheduleBuilder.cronSchedule(ticks)).build());
        scheduler.start();
    }

    @Override
    public void execute(JobExecutionContext context) {
        JobOptions options = JobOptions.oncePer(ofSeconds(Long.parseLong(System.getenv("PERIOD"))));
        try {
            boolean hasRun = RLOCK.runJob(System.getenv("KEY"), options, () -> prompt("working"));
            System.out.println(hasRun ? "ran" : "skipped");
        } catch (IOException | RlockException e) {
            System.out.println(e);
        }
    }

    private static void prompt(String text) throws IOException {
        System.out.println(text);
        INPUT.readLine();
    }
}
