# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the CronJob of daemon/docs/deployment.md, and checks the backups that it makes."""

from cluster import get, shell, wait_until
from stage import Stage, apply, await_completion, await_other_pod, load_cronjob, log_of, node_of


def pod_of(cronjob):
    return cronjob["spec"]["jobTemplate"]["spec"]["template"]["spec"]


class CronJob(Stage):
    def setUp(self):
        super().setUp()
        self.install()

    def start_and_drain(self, cronjob, options=""):
        """Returns the run that has been told to stop."""
        apply(cronjob)
        self.run_example("node-manual")
        run = self.storage.next_run()
        self.start("drain", f"kubectl drain {node_of(run.pod)} --ignore-daemonsets {options}")
        run.await_sigterm()
        return run

    def drain_until_replaced(self, cronjob):
        """Returns the old run, which is still stopping, and the name of the new pod."""
        old = self.start_and_drain(cronjob, "--grace-period 3600")
        return old, await_other_pod(old.pod)

    def check_slow_stop(self, status):
        old, new_pod = self.drain_until_replaced(load_cronjob())
        self.assertIn("standing by", wait_until(lambda: log_of(new_pod)))
        old.exit(status)
        self.storage.next_run().finish()
        self.expect_one_backup(unfinished_runs=1)

    def test_drain_during_a_job_that_stops_slowly(self):
        self.check_slow_stop(status=1)

    def test_drain_during_a_job_that_stops_slowly_and_exits_with_0(self):
        self.check_slow_stop(status=0)

    def test_drain_during_a_job_that_has_to_be_killed(self):
        self.start_and_drain(load_cronjob()).await_kill()
        self.storage.next_run().finish()
        self.expect_one_backup(unfinished_runs=1)

    def test_drain_without_rlock_also_makes_one_backup_but_beside_the_old_run(self):
        cronjob = load_cronjob()
        pod_of(cronjob)["containers"][0]["command"] = ["backup", "--all"]
        old, _ = self.drain_until_replaced(cronjob)
        new = self.storage.next_run()
        old.exit(1)
        new.finish()
        await_completion("backup-by-hand")
        self.assertEqual([run.has_finished for run in self.storage.runs], [False, True])
        self.assertEqual(self.storage.overlaps, 1)

    def test_job_started_twice(self):
        """The CronJob's controller makes the first start, at the next full minute."""
        cronjob = load_cronjob()
        cronjob["spec"].update(schedule="* * * * *", suspend=False)
        apply(cronjob)
        run = self.storage.next_run()
        apply(load_cronjob())
        shell(f"kubectl cordon {node_of(run.pod)}")
        self.run_example("node-manual")
        wait_until(lambda: "standing by" in log_of("job/backup-by-hand"))
        run.finish()
        for job in get("jobs")["items"]:
            await_completion(job["metadata"]["name"])
        self.expect_one_backup()
        self.assertIn('skipping the job "backup"', log_of("job/backup-by-hand"))

    def test_failed_pod_is_retried(self):
        self.start_cronjob().exit(3)
        self.storage.next_run().finish()
        self.expect_one_backup(unfinished_runs=1)

    def test_manual_job_after_a_success_says_why_it_skips_until_the_key_is_unlocked(self):
        self.start_cronjob().finish()
        self.expect_one_backup()
        self.run_example("node-manual")
        self.expect_one_backup()
        wait_until(lambda: "it has already run" in log_of("job/backup-by-hand"))

        self.run_example("node-unlock")
        self.run_example("node-manual")
        self.storage.next_run().finish()
        await_completion("backup-by-hand")
        self.expect_work(True, True)
