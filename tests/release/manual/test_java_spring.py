# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the beans of proto/java/README.md in Debian's Spring Framework: @Scheduled, and a
shutdown during a job with the beans in either order. The tests register the beans and the
scheduling without @Configuration and @EnableScheduling."""

import signal
import time
import unittest

from examples import example
from hosts import LONG, end_process_group, wait_until
from java_stage import IMPORTS, JAVAC, JavaStage, need_jars, replace, send

SOURCE = f"""
package application;

{IMPORTS};
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.locks.Lock;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.*;
import org.springframework.scheduling.annotation.*;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

// Debian has neither Spring Integration nor ShedLock.
interface LockRegistry<L extends Lock> {{ L obtain(Object key); }}
interface LockProvider {{ Optional<SimpleLock> lock(LockConfiguration configuration); }}
interface SimpleLock {{ void unlock(); }}
record LockConfiguration(String getName, Duration getLockAtMostFor, Duration getLockAtLeastFor) {{}}

// The CGLIB in Debian's Spring fails, so no class has @Configuration or @EnableScheduling.
class Client {{
    {example("java-spring")}
    {example("java-shedlock")}
    {example("java-laptop")}
}}
class Pool {{
    @Bean ThreadPoolTaskScheduler taskScheduler() {{
        ThreadPoolTaskScheduler scheduler = new ThreadPoolTaskScheduler();
        scheduler.setWaitForTasksToCompleteOnShutdown(true);
        scheduler.setAwaitTerminationSeconds(600);
        return scheduler;
    }}
}}

abstract class Backup {{
    @Autowired Rlock rlock;
    abstract void backUp();
    void copy() {{ Page.PAGE.workUninterruptibly("backup"); }}
}}
class Nightly extends Backup {{ {example("java-job")} }}
class EverySecond extends Backup {{ {replace(example("java-job"), "0 0 3", "* * *")} }}
class Guarded {{
    @Autowired LockProvider provider;
    @Scheduled(fixedDelay = 3_600_000) void run() {{ // as with @SchedulerLock
        SimpleLock lock = provider.lock(new LockConfiguration("task", ofHours(1), ZERO)).get();
        try {{ Page.PAGE.workUninterruptibly("task"); }} finally {{ lock.unlock(); }}
    }}
}}
class Job {{ @Bean Backup backup() {{ return new Nightly(); }} }}
class Scheduling {{
    @Bean static ScheduledAnnotationBeanPostProcessor enableScheduling() {{
        return new ScheduledAnnotationBeanPostProcessor();
    }}
}}
class Ticks extends Scheduling {{ @Bean Backup backup() {{ return new EverySecond(); }} }}
class GuardedTicks extends Scheduling {{ @Bean Guarded guarded() {{ return new Guarded(); }} }}

/** The arguments name the configurations, in the order in which Spring creates their beans. */
class Page extends Application {{
    static final Page PAGE = new Page();
    final AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();

    public static void main(String[] args) throws Exception {{
        for (String name : args) {{
            PAGE.context.register(Class.forName("application." + name));
        }}
        PAGE.context.registerShutdownHook();
        PAGE.context.refresh();
        if (PAGE.context.containsBean("taskScheduler")) {{
            var pool = PAGE.context.getBean(ThreadPoolTaskScheduler.class);
            PAGE.readInputBeside(() -> reportShutdown(pool));
        }} else {{
            PAGE.serve();
        }}
    }}

    void run(String[] words) throws Exception {{
        switch (words[0]) {{
            case "job" -> context.getBean(Backup.class).backUp();
            case "registry" -> runWithRegistry(context.getBean(LockRegistry.class));
            case "shedlock" -> context.getBean(LockProvider.class)
                    .lock(new LockConfiguration("task", parse(words[1]), parse(words[2])))
                    .ifPresent(lock -> {{ try {{ work("task"); }} finally {{ lock.unlock(); }} }});
            default -> throw new IllegalArgumentException(words[0]);
        }}
    }}

    void runWithRegistry(LockRegistry<?> registry) throws InterruptedException {{
        registry.obtain("invoice").lockInterruptibly();
        try {{ work("invoice"); }} finally {{ registry.obtain("invoice").unlock(); }}
    }}

    static void reportShutdown(ThreadPoolTaskScheduler pool) {{
        System.err.println("the context is ready");
        while (!pool.getScheduledExecutor().isShutdown()) {{
            java.util.concurrent.locks.LockSupport.parkNanos(ofMillis(10).toNanos());
        }}
        System.out.println("waiting for tasks");
    }}
}}
"""

SHEDLOCK = "shedlock PT1H PT0S"  # lockAtMostFor and lockAtLeastFor
TASK = "job-lock:default:task"


class TestSpring(JavaStage):
    @classmethod
    def setUpClass(cls):
        parts = ["core", "beans", "context", "aop", "expression"]
        cls.jars = need_jars("commons-logging", *(f"spring3-{part}" for part in parts))
        cls.compile(f"{JAVAC} --class-path rlock.jar:{cls.jars} *.java", {"Page.java": SOURCE})

    def start_spring(self, configurations="Client Job", host=None, options=""):
        arguments = f"{options} -cp {self.path}:{self.jars} application.Page {configurations}"
        self.program = self.start_program(host or self.one, arguments)
        return self.program

    def test_the_registry(self):
        self.start_spring()
        self.check_both_endings("registry", "invoice")
        self.check_wait("registry", "invoice")
        self.check_loss("registry", "invoice")

    def test_the_scheduled_job_runs_on_one_replica(self):
        first = self.start_spring("Client Pool Ticks")
        self.expect_work("job")
        self.start_spring(host=self.two)
        self.expect_reply("job", "returned")
        send(first, "return")
        self.await_job("backup", "ok .* exit=0")
        self.expect_reply("job", "returned")

    def test_a_failed_job_is_recorded_and_the_schedule_continues(self):
        self.start_spring("Client Pool Ticks")
        self.expect_work("job")
        send(self.program, "throw")
        self.await_job("backup", "failed .* exit=1")
        self.one.run("rlock force-unlock backup")
        self.expect_work("job")

    def test_the_job_learns_of_a_loss(self):
        self.start_spring()
        self.check_loss("job", "backup")

    def check_graceful_shutdown(self, configurations, key):
        self.start_spring(configurations)
        self.expect_work(key)
        wait_until(lambda: "the context is ready" in self.read_log())
        self.program.send_signal(signal.SIGTERM)
        self.expect_line(self.program, "waiting for tasks")
        self.assertEqual(self.one.inspect(key)["state"], "held")
        send(self.program, "return")
        self.assertEqual(self.program.wait(LONG), 128 + signal.SIGTERM)

    def test_a_shutdown_with_the_client_first(self):
        self.check_graceful_shutdown("Client Pool Ticks", "backup")
        self.await_job("backup", "ok .* exit=0")

    def test_a_shutdown_with_the_pool_first(self):
        """Spring closes the client before it waits for the pool's tasks."""
        self.check_graceful_shutdown("Pool Client Ticks", "backup")
        self.await_job("backup", "ok .* exit=0")

    def test_shedlock_keeps_the_key_during_a_shutdown(self):
        self.check_graceful_shutdown("Pool Client GuardedTicks", TASK)

    def test_the_laptop_needs_no_daemon(self):
        self.one.daemon.terminate()
        self.one.daemon.wait(LONG)
        self.start_spring(options="-Dspring.profiles.active=laptop")
        for command in ["job", "registry", SHEDLOCK]:
            self.begin(command)
            self.expect_reply("return", "returned")
        self.expect_reply("job", "returned")

    def test_shedlock_locks_during_the_method(self):
        self.start_spring()
        self.check_both_endings(SHEDLOCK, TASK)
        with self.two.lock(TASK):
            self.expect_reply(SHEDLOCK, "returned")

    def test_shedlock_frees_the_key_at_lock_at_most_for(self):
        self.start_spring()
        self.check_both_endings(SHEDLOCK, TASK)  # the program's start is not to be timed
        began = time.monotonic()
        self.begin("shedlock PT2S PT0S")
        self.two.await_free(TASK)
        self.assertGreaterEqual(time.monotonic() - began, 2)
        with self.two.lock(TASK) as successor:
            self.expect_reply("return", "returned")
            successor.refresh()

    def test_shedlock_keeps_the_key_for_lock_at_least_for(self):
        self.start_spring()
        self.begin("shedlock PT1H PT1H")
        self.expect_reply("return", "returned")
        self.expect_reply(SHEDLOCK, "returned")
        self.expect_locked(TASK)

    def test_the_beans_leave_the_ttl_to_the_daemon(self):
        self.start_spring()
        for command, key in [("registry", "invoice"), ("shedlock PT10M PT0S", TASK)]:
            self.begin(command)
            self.assertEqual(self.one.inspect(key)["lease"]["ttl_ms"], 3_600_000)  # see setUp()
            self.expect_reply("return", "returned")

    def test_a_crash_frees_the_key_before_lock_at_most_for(self):
        self.start_spring()
        self.begin(SHEDLOCK)
        end_process_group(self.program)
        self.two.await_free(TASK)

    def lock_in_redis(self, key):
        """This is the command of ShedLock's own providers."""
        return self.two.run(f"redis-cli -s redis.sock set {key} ADDED: nx px 3600000") == "OK\n"

    def test_shedlock_shares_the_key_with_its_own_provider(self):
        self.start_spring()
        self.begin(SHEDLOCK)
        self.assertFalse(self.lock_in_redis(TASK))
        self.expect_reply("return", "returned")
        wait_until(lambda: self.lock_in_redis(TASK))
        self.expect_reply(SHEDLOCK, "returned")


if __name__ == "__main__":
    unittest.main()
