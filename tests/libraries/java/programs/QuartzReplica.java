// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

import static java.time.Duration.ofMillis;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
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
import rlock.UnavailableException;

/**
 * A replica whose Quartz calls a job every three seconds. For each tick, it prints the period of
 * the tick, the period in which the call ended, and the outcome. The job fails if the file "input"
 * is missing.
 */
public final class QuartzReplica implements Job {
    private static final long PERIOD_MS = 3000;
    private static final Rlock RLOCK = new Rlock();

    public static void main(String[] args) throws SchedulerException {
        Scheduler scheduler = StdSchedulerFactory.getDefaultScheduler();
        scheduler.scheduleJob(JobBuilder.newJob(QuartzReplica.class).build(),
                TriggerBuilder.newTrigger()
                        .withSchedule(CronScheduleBuilder.cronSchedule("0/3 * * * * ?")).build());
        scheduler.start();
    }

    @Override
    public void execute(JobExecutionContext context) {
        String outcome;
        try {
            boolean hasRun = RLOCK.runJob("report", JobOptions.oncePer(ofMillis(PERIOD_MS)),
                    () -> Files.readString(Path.of("input")));
            outcome = hasRun ? "ran" : "skipped";
        } catch (IOException e) {
            outcome = "failed";
        } catch (UnavailableException e) {
            return; // the machine is so busy that the period has ended
        }
        System.out.println(periodAt(context.getScheduledFireTime().getTime()) + " "
                + periodAt(System.currentTimeMillis()) + " " + outcome);
    }

    /** A short period begins half a period before its tick. */
    private static long periodAt(long timeMs) {
        return (timeMs + PERIOD_MS / 2) / PERIOD_MS;
    }
}
