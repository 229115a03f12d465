# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of recipes.md and applications.md on two hosts, and checks what the text says
about them. Django and Celery are in test_frameworks.py, pools are in test_pools.py, PHP is in
tests/libraries/php/SessionTest.php, and the systemd units are in
tests/release/service/checks.sh."""

import os
import signal
import sqlite3
import unittest

from examples import example
from hosts import Stage, wait_until

SAVE_VARIABLES = "declare -p RLOCK_KEY RLOCK_FENCE RLOCK_HELD >saved; echo ran"
OUTLAST_SIGTERM = """trap '' TERM; exec 3<&0; cat <&3 &
trap 'echo continues' TERM; echo begins; wait; wait"""


class TestCommands(Stage):
    def setUp(self):
        super().setUp()
        self.start_hosts()

    def test_clients_follow_the_leader(self):
        self.provide_job("scheduler")
        watcher = self.two.start(example("leader-watch"))
        self.expect_line(watcher, "the leader is on -")
        leader = self.one.start("rlock run scheduler/leader scheduler")
        line = watcher.stdout.readline()
        while line == "the leader is on ?\n":
            line = watcher.stdout.readline()
        self.assertEqual(line, f"the leader is on {os.uname().nodename}\n")
        self.finish(leader)

    def test_deploys_run_in_order(self):
        self.provide_job("deploy")
        deploys = []
        for version, host in enumerate([self.one, self.two, self.two]):
            deploys.append(host.start(f"VERSION={version}\n" + example("deploy")))
            if version == 0:
                self.expect_line(deploys[0], "deploy 0")
            else:
                host.await_waiters("deploy/web", version)
        self.assertIn("release 0", self.one.run(example("deploy-show")))
        for version in [1, 2]:
            self.finish(deploys[version - 1])
            self.expect_line(deploys[version], f"deploy {version}")
        self.finish(deploys[2])
        self.assertIn("exit=0", self.one.run(example("deploy-show")))

    def test_the_last_release_stays_live(self):
        """The second deploy waits on the first one's host, and the third arrives elsewhere."""
        self.provide("deploy", 'echo "deploy $1"; read -r _; echo "$1" >live')
        first = self.one.start("VERSION=1\n" + example("deploy"))
        self.expect_line(first, "deploy 1")
        second = self.one.start("VERSION=2\n" + example("deploy"))
        self.one.await_waiters("deploy/web", 1)
        # After a second, the holder's host releases the lease even if a request waits there.
        wait_until(lambda: self.one.inspect("deploy/web")["waiting"][0]["waited_ms"] > 1000)
        third = self.two.start("VERSION=3\n" + example("deploy"))
        self.two.await_waiters("deploy/web", 1)
        self.assertRegex(self.two.run(example("deploy-show")), r"(?s)1\. for .*2\. for .*release 3")
        for deploy in [third, second, first]:
            deploy.stdin.write("finish\n")
            deploy.stdin.flush()
        for deploy in [first, second, third]:
            self.finish(deploy)
        self.assertEqual((self.directory / "live").read_text(), "3\n")

    def test_a_server_of_a_deploy_does_not_keep_the_lock(self):
        self.provide("deploy", "exec 3<&0; cat <&3 &")
        deploy = self.one.start("VERSION=1\n" + example("deploy-server"))
        self.assertEqual(deploy.wait(), 0)
        self.two.await_free("deploy/web")
        deploy.stdin.write("the server runs\n")
        deploy.stdin.flush()
        self.expect_line(deploy, "the server runs")
        self.finish(deploy)

    def test_the_next_deploy_waits_for_the_cleanup_of_a_cancelled_one(self):
        """As under flock, the step keeps the lock after its script has died."""
        self.provide("deploy", 'step "$1"; echo deployed')
        self.provide(
            "step",
            "exec 2>&-; trap 'echo cleans up; cat; touch cleaned; exit' TERM; echo works; "
            'while [ "$1" = 1 ]; do sleep .1; done; ls cleaned',
        )
        flock = 'flock lock ./deploy "$VERSION"'
        for line in [example("deploy"), example("deploy-server"), flock]:
            first = self.one.start(f"VERSION=1; exec {line}")
            self.expect_line(first, "works")
            os.killpg(first.pid, signal.SIGTERM)
            self.expect_line(first, "cleans up")
            second = self.two.start(f"VERSION=2; exec {line}")
            if line != flock:
                self.two.await_waiters("deploy/web", 1)
            first.stdin.close()
            self.assertRegex(self.finish(second), "works\ncleaned\ndeployed\n$")
            (self.directory / "cleaned").unlink()

    def test_a_terminated_replica_keeps_the_lock_of_its_migration(self):
        self.provide("migrate", OUTLAST_SIGTERM)
        first = self.one.start("exec " + example("migrations"))
        self.expect_line(first, "begins")
        first.terminate()
        self.expect_line(first, "continues")
        second = self.two.start(example("migrations"))
        self.two.await_waiters("migrations", 1)
        self.assertEqual(self.one.inspect("migrations")["state"], "held")
        self.finish(first)
        self.expect_line(second, "begins")
        self.finish(second)

    def test_a_script_that_locks_itself_covers_its_last_step(self):
        self.provide("script", example("self-locking") + "\nsh -c 'echo $PPID; cat'; true")
        script = self.one.start("./script")
        os.kill(int(script.stdout.readline()), signal.SIGTERM)
        self.assertIn("of the cancelled job", script.stdout.readline())
        self.two.run("rlock run -n sync true", status=1)
        self.finish(script, 128 + signal.SIGTERM)
        self.two.await_free("sync")

    def provide_self_locking_script(self, body, options=""):
        line = example("self-locking").replace("rlock run ", f"rlock run {options} ")
        self.provide("script", f"set -u\n{line}{body}")

    def test_a_script_does_not_trust_the_variables_of_an_earlier_run(self):
        """tmux and at(1) keep the environment, and start the script with it later."""
        self.provide_self_locking_script(SAVE_VARIABLES)
        self.assertEqual(self.one.run("./script"), "ran\n")
        with self.two.lock("sync"):
            late = self.one.start("exec bash -c '. ./saved; exec ./script'")
            wait_until(lambda: late.poll() is not None or self.one.inspect("sync").get("waiting"))
            self.assertIsNone(late.poll(), "the script has run without its lock")
        self.expect_line(late, "ran")

    def test_a_script_does_not_take_its_cooldown_for_a_lock(self):
        self.provide_self_locking_script(SAVE_VARIABLES, options="-n -E 0 --at-least 1h")
        self.assertEqual(self.one.run("./script"), "ran\n")
        for host in [self.one, self.two]:
            self.assertEqual(host.run("exec bash -c '. ./saved; exec ./script'"), "")

    def test_a_script_keeps_its_arguments_and_reuses_an_outer_lock(self):
        self.provide_self_locking_script('echo "$# ${1-}"')
        self.assertEqual(self.one.run("./script"), "0 \n")
        self.assertEqual(self.one.run("rlock run sync ./script 'a b' c"), "2 a b\n")

    def test_a_pipeline_holds_its_lock_across_steps_and_hosts(self):
        self.one.run(example("ci-take"))
        self.assertEqual((self.directory / "staging.token").stat().st_mode & 0o777, 0o600)
        self.two.run("rlock run -n staging true", status=1)
        self.two.run(example("ci-extend"))
        self.assertGreater(self.one.inspect("staging")["holder"]["max_hold_ms"], 3600000)
        self.two.run(example("ci-give"))
        self.two.run("rlock run -n staging true")

    def test_a_pipeline_learns_of_a_lost_lock(self):
        self.one.run(example("ci-take"))
        self.one.run("rlock force-unlock staging")
        self.one.run(example("ci-extend"), status=1)
        self.one.run(example("ci-give"), status=1)

    def test_the_semaphore_has_four_permits(self):
        self.provide_job("report")
        large = self.one.start(example("semaphore-permits"))
        self.expect_line(large, "report yearly")
        for host in [self.one, self.two]:
            self.expect_line(host.start(example("semaphore")), "report daily")
        fifth = self.two.start(example("semaphore"))
        self.two.await_waiters("reports", 1)
        self.finish(large)
        self.expect_line(fifth, "report daily")


class TestPrograms(Stage):
    def setUp(self):
        super().setUp()
        self.start_hosts()

    def test_the_database_rejects_a_late_writer(self):
        db = sqlite3.connect(":memory:")
        self.addCleanup(db.close)
        db.execute(example("fence-table"))
        db.execute("INSERT INTO stock (item, amount) VALUES ('nail', 0)")

        def lose_the_lock_and_count(item):
            self.two.run(f"rlock force-unlock --now stock/{item}")
            successor = self.run_python(self.two, example("fence-code"), count_on_shelf=lambda _: 2)
            successor["recount"](db, item)
            return 1

        code = example("fence-code")
        late = self.run_python(self.one, code, count_on_shelf=lose_the_lock_and_count)
        with self.assertRaisesRegex(RuntimeError, "taken it over"):
            late["recount"](db, "nail")
        self.assertEqual(db.execute("SELECT amount FROM stock").fetchall(), [(2,)])


class TestTesting(Stage):
    def test_the_tests_of_an_application_pass(self):
        self.provide("pytest", "exec python3 -m unittest")
        (self.directory / "test_loss.py").write_text(example("test-lost"))
        self.assertIn("Ran 1 test", self.finish(self.start(example("test-sandbox"))))
        self.assertEqual(list(self.directory.glob("rlock-sandbox.*")), [])

    def test_the_status_of_the_tests_is_kept(self):
        self.provide("pytest", "exit 3")
        self.finish(self.start(example("test-sandbox")), status=3)


unittest.main()
