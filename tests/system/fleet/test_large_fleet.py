# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The loads of `make crowd` in small. The tests count what Redis gets, in virtual time."""

import re
import select
import signal
import socket
import tempfile
import unittest
import uuid
from pathlib import Path

from clock import DAY, HOUR, MINUTE, SECOND
from hosts import Command, Fleet, Monitor, n_written, script_calls
from processes import ending_descendants
from world import STEP_MS

N_HOSTS = 12  # enough to defer records
KEYS = [f"job{i}" for i in range(60)]
DAILY = {"once_per_ms": DAY, "overdue_ms": 26 * HOUR}
JOB = "run --once-per 1d --overdue 26h"
ALL_OK = dict.fromkeys(KEYS, "ok")
RETURN_MS = N_HOSTS * len(KEYS) * SECOND // 200  # the manual's time for all records
SHORT_STALL = "[lease]\nttl = 30s\n"  # each second of a large fleet's recovery is slow to play


class FleetTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory(prefix="rlock-")
        self.addCleanup(directory.cleanup)
        self.fleet = Fleet(Path(directory.name))
        self.addCleanup(self.fleet.close)
        self.redis = self.fleet.redis

    def count(self, pattern):
        return sum(map(int, re.findall(pattern + r"(\d+)", self.redis.call("INFO all"))))


class Records(FleetTest):
    def tick(self, winner, keys=KEYS, job=DAILY):
        self.assertEqual(winner.tick(keys, **job), len(keys))
        for host in self.fleet.hosts:
            if host is not winner:
                self.assertEqual(host.tick(keys, **job), 0)

    def take_turns(self):
        """Each host runs all jobs once, and the last host runs them last."""
        for winner in self.fleet.add_hosts(N_HOSTS, SHORT_STALL):
            self.tick(winner, job={"once_per_ms": 20 * SECOND, "overdue_ms": HOUR})
            self.fleet.pass_ms(20 * SECOND, step_ms=250)

    def lose_data(self):
        """Returns what Redis executes until the recovery has ended."""
        monitor = Monitor(self.redis)
        self.redis.call("FLUSHALL")
        self.fleet.until(lambda: self.redis.call("KEYS rlockd:history"), "recovery")
        self.fleet.until(lambda: "clear" in self.redis.call("GET rlockd:history"), "its end")
        lines = monitor.stop()
        return lines[: max(i for i, line in enumerate(lines) if '"clear ' in line)]

    def test_a_recovery_has_each_job_from_its_runner_and_two_witnesses(self) -> None:
        """The winner has no lease to restore, and more jobs than one write takes."""
        hosts = self.fleet.add_hosts(N_HOSTS)
        self.tick(hosts[0], job={"once_per_ms": 20 * SECOND, "overdue_ms": HOUR})
        self.fleet.pass_ms(20 * SECOND)
        self.assertEqual(n_written(self.lose_data()), 3 * len(KEYS))
        self.assertEqual(hosts[1].states(), ALL_OK)

    def test_a_recovery_leaves_out_superseded_runs_also_after_a_restart(self):
        self.take_turns()
        for host in self.fleet.hosts[:6]:
            host.process.kill()
            host.start()
        self.fleet.pass_ms(SECOND)
        self.assertLessEqual(n_written(self.lose_data()), 3 * len(KEYS))
        self.assertEqual(self.fleet.hosts[0].states(), ALL_OK)

    def test_a_job_stays_healthy_if_its_last_host_is_lost_with_the_data(self):
        """The only host that skips is the run's witness, also after further skips."""
        self.take_turns()
        self.assertEqual(self.fleet.hosts[0].tick(KEYS, **DAILY), len(KEYS))
        for _ in range(3):
            self.fleet.hosts[-1].tick(KEYS, **DAILY)
            self.fleet.pass_ms(RETURN_MS)
        self.fleet.hosts[0].process.kill()
        for host in self.fleet.hosts[1:-1]:  # their older runs would return within the stall
            host.process.kill()
        self.assertEqual(n_written(self.lose_data()), len(KEYS))
        self.assertEqual(self.fleet.hosts[-1].states(), ALL_OK)

    def test_a_recovery_leaves_out_superseded_runs_of_hosts_that_never_skip(self):
        for host in self.fleet.add_hosts(N_HOSTS):
            self.assertEqual(host.tick(KEYS, once_per_ms=2 * SECOND, overdue_ms=DAY), len(KEYS))
            self.fleet.pass_ms(10 * SECOND)
        self.fleet.pass_ms(MINUTE)
        self.assertEqual(n_written(self.lose_data()), 2 * len(KEYS))

    def test_a_late_verdict_on_a_request_does_not_supersede_the_run_that_follows(self):
        host, line = self.fleet.add_host_with_line()
        self.fleet.add_hosts(N_HOSTS)
        keys = [f"job{i}" for i in range(400)]  # their records fill the writes of the recovery
        host.tick(keys, **DAILY)
        line.set_delay(300)
        host.send("job", key="backup")  # its record is written within 300 ms
        self.fleet.pass_ms(STEP_MS)
        host.call("lock", key="backup", job=DAILY)
        line.set_delay(None)  # the verdict still arrives, but the record of the run is lost
        self.fleet.pass_ms(300)
        line.set_delay(100)
        line.cut()
        self.assertEqual(n_written(self.lose_data()), len(keys) + 1)

    def test_every_record_is_back_in_time(self):
        self.tick(self.fleet.add_hosts(N_HOSTS)[0])
        self.fleet.pass_ms(2 * RETURN_MS)
        monitor = Monitor(self.redis)
        self.lose_data()
        self.fleet.pass_ms(RETURN_MS + 3 * STEP_MS)  # the clock's steps delay each of three writes
        self.assertGreaterEqual(n_written(monitor.stop()), N_HOSTS * len(KEYS))

    def test_a_skip_writes_nothing_at_once(self):
        hosts = self.fleet.add_hosts(N_HOSTS)
        hosts[0].tick(KEYS, **DAILY)
        monitor = Monitor(self.redis)
        for host in hosts[1:]:
            host.tick(KEYS, **DAILY)
        self.assertLess(n_written(monitor.stop()), len(KEYS) * 3)

    def test_a_job_that_never_runs_becomes_overdue_and_is_logged(self):
        hosts = self.fleet.add_hosts(N_HOSTS)
        keys = [f"blocked{i}" for i in range(200)]  # more than the pace allows in that time
        for key in keys:
            self.redis.call(f"SET {key} foreign PX {DAY}")
        hosts[0].tick(keys, once_per_ms=DAY, overdue_ms=SECOND)
        self.fleet.pass_ms(2 * SECOND)
        self.assertEqual(hosts[1].states(), dict.fromkeys(keys, "overdue"))
        self.assertIn('skipped key="blocked0"', hosts[0].log.read_text())

    def test_a_declaration_shows_in_its_reply(self):
        hosts = self.fleet.add_hosts(N_HOSTS)
        for host, overdue_ms in zip(hosts, (HOUR, HOUR, DAY)):
            (job,) = host.call("job", key="backup", overdue_ms=overdue_ms)["jobs"]
            self.assertEqual((job["overdue_ms"], job["last_request_ms_ago"]), (overdue_ms, 0))
            self.fleet.pass_ms(SECOND)

    def test_a_declaration_shows_in_each_of_two_simultaneous_replies(self):
        host = self.fleet.add_hosts(N_HOSTS)[0]
        with host.process.stopped():
            numbers = [host.send("job", key="backup"), host.send("jobs", key="backup")]
        for number in numbers:
            self.assertEqual(len(host.reply(number)["result"]["jobs"]), 1)

    def declare_from_afar(self, host, line, **job):
        """Returns the records in the replies. Deferred writes begin during many of these reads."""
        line.set_delay(300)
        return [record for key in KEYS for record in host.call("job", key=key, **job)["jobs"]]

    def test_a_declaration_shows_if_its_deferred_write_follows_the_read(self):
        host, line = self.fleet.add_host_with_line()
        self.fleet.add_hosts(N_HOSTS)
        for overdue_ms in HOUR, DAY:
            records = self.declare_from_afar(host, line, overdue_ms=overdue_ms)
            self.assertEqual([record["overdue_ms"] for record in records], [overdue_ms] * len(KEYS))

    def test_a_request_shows_if_its_deferred_write_follows_the_read(self):
        host, line = self.fleet.add_host_with_line()
        self.fleet.add_hosts(N_HOSTS)[0].tick(KEYS, **DAILY)
        self.fleet.pass_ms(5 * SECOND)
        records = self.declare_from_afar(host, line)
        self.assertEqual(len(records), len(KEYS))
        self.assertLess(max(record["last_request_ms_ago"] for record in records), SECOND)

    def test_a_deferred_request_shows_after_the_fleet_has_become_small(self):
        host, *others = self.fleet.add_hosts(N_HOSTS)
        keys = [f"job{i}" for i in range(800)]  # their writes outlast the departure of the hosts
        others[0].tick(keys, **DAILY)
        self.fleet.pass_ms(5 * SECOND)
        host.tick(keys, **DAILY)
        for other in others[-3:]:
            other.process.signal(signal.SIGTERM)
        self.fleet.pass_ms(12 * SECOND)
        (job,) = host.call("jobs", key=keys[-1])["jobs"]
        self.assertEqual(job["last_request_ms_ago"], 12 * SECOND)

    def test_a_timeout_repeats_only_the_unconfirmed_record(self):
        host, line = self.fleet.add_host_with_line()
        host.tick(KEYS, **DAILY)
        monitor = Monitor(self.redis)
        line.set_delay(None)
        host.send("job", key="lost")
        self.fleet.pass_ms(5 * SECOND)
        line.set_delay(0)
        self.fleet.pass_ms(5 * SECOND)
        self.assertEqual(n_written(monitor.stop()), 1)
        self.assertEqual(host.states(), {**ALL_OK, "lost": "new"})

    def test_a_write_is_repeated_as_soon_as_a_broken_connection_is_back(self):
        host, line = self.fleet.add_host_with_line()
        host.tick(["first"], **DAILY)
        line.set_delay(None)
        host.send("job", key="lost")
        self.fleet.pass_ms(2 * SECOND // 5)
        line.set_delay(0)
        line.cut()
        monitor = Monitor(self.redis)
        self.fleet.pass_ms(SECOND // 2)
        self.assertEqual(n_written(monitor.stop()), 1)

    def test_the_pauses_after_failed_writes_grow(self):
        (host,) = self.fleet.add_hosts(1)
        host.tick(["first"], **DAILY)
        (table,) = self.redis.call("KEYS rlockd:jobs*")
        self.redis.call(f"SET {table} damaged")
        host.tick(["second"], **DAILY)
        monitor = Monitor(self.redis)
        self.fleet.pass_ms(MINUTE)
        self.assertIn(len(script_calls(monitor.stop())), range(8, 14))
        self.redis.call(f"DEL {table}")
        self.fleet.pass_ms(8 * SECOND)
        self.assertEqual(self.redis.call(f"ZCARD {table}"), 1)

    def test_a_lost_script_is_sent_again(self):
        (host,) = self.fleet.add_hosts(1)
        host.tick(KEYS[:1], **DAILY)
        self.redis.call("SCRIPT FLUSH")
        host.tick(KEYS[1:], **DAILY)
        self.assertEqual(host.states(), ALL_OK)
        self.assertEqual(host.call("stats")["jobs_unrecorded"], 0)


class Limits(FleetTest):
    def test_tenants_do_not_crowd_out_a_monitored_job(self):
        """The later tenants exceed the daemon's own limit, too."""
        (host,) = self.fleet.add_hosts(1)
        host.tick([f"tenant{i}" for i in range(1000)], once_per_ms=DAY)
        self.assertEqual(self.fleet.run(host, f"{JOB} backup false"), (1, ""))
        self.assertEqual(host.states().get("backup"), "failed")
        self.fleet.pass_ms(SECOND)
        host.tick([f"tenant{i}" for i in range(1000, 3100)], once_per_ms=DAY)
        self.redis.call("FLUSHALL")
        self.fleet.pass_ms(5 * SECOND)
        self.assertEqual(host.states().get("backup"), "failed")

    def test_rlock_jobs_fails_while_a_monitored_job_has_no_room(self):
        (host,) = self.fleet.add_hosts(1)
        host.tick([f"tenant{i}" for i in range(900)] + ["backup"], **DAILY)
        for line in "jobs", "jobs backup":
            status, output = self.fleet.run(host, line)
            self.assertEqual(status, 1)
            self.assertIn('the job "backup" is not monitored', output)
        self.assertIn('"unrecorded":["backup"]', self.fleet.run(host, "jobs --json")[1])
        self.assertEqual(self.fleet.run(host, "jobs tenant0")[0], 0)
        self.assertEqual(self.fleet.run(host, "jobs --forget tenant0")[0], 0)
        self.assertEqual(self.fleet.run(host, "jobs")[0], 0)
        self.assertEqual(host.states().get("backup"), "ok")


class Skips(FleetTest):
    def setUp(self):
        super().setUp()
        self.fleet.noon_zone = "UTC"  # as the daemons; another zone's key needs two more attempts
        self.winner, self.loser, *_ = self.fleet.add_hosts(N_HOSTS)
        self.winner.tick(["ended", *KEYS], **DAILY)
        self.winner.call("lock", key="running", job=DAILY, note="at work")
        self.fleet.run(self.loser, f"{JOB} {KEYS[0]} true")  # its daemon sends the scripts once
        self.fleet.pass_ms(RETURN_MS)
        # The pause before a deferred write can be 0 ms. Fill the queue, so that the records of the
        # tests' jobs are not written while their calls are counted.
        self.loser.tick(KEYS, **DAILY)

    def calls_for(self, key, monitor):
        return [call for call in script_calls(monitor.stop()) if key in call]

    def test_a_command_needs_three_calls(self) -> None:
        for key in "ended", "running":
            monitor = Monitor(self.redis)
            self.assertEqual(self.fleet.run(self.loser, f"{JOB} {key} true"), (1, ""))
            calls = self.calls_for(key, monitor)
            self.assertEqual(len(calls), 3, calls)
            self.assertLessEqual(len("".join(calls)), 4000)

    def test_a_library_needs_one_call_and_learns_the_holder(self):
        for key, is_held in ("ended", False), ("running", True):
            monitor = Monitor(self.redis)
            error = self.loser.reply(self.loser.send("lock", key=key, job=DAILY))["error"]["data"]
            self.assertEqual((error["reason"], "holder" in error), ("held", is_held))
            self.assertEqual(len(self.calls_for(key, monitor)), 1)

    def test_only_redis_6_0_needs_a_search_for_a_record(self):
        monitor = Monitor(self.redis)
        self.assertEqual(self.loser.call("jobs", key="ended")["jobs"][0]["state"], "ok")
        n_reads = sum('lua] "ZRANGE" "rlockd:jobs' in line for line in monitor.stop())
        self.assertEqual(n_reads > 1, "redis_version:6.0." in self.redis.call("INFO server"))


class Commands(FleetTest):
    def test_an_explained_skip_asks_no_other_host(self):
        hosts = self.fleet.add_hosts(N_HOSTS)
        self.fleet.run(hosts[0], "run -n --at-least 1d report true")
        self.redis.call("CONFIG RESETSTAT")
        _, output = self.fleet.run(hosts[1], "run --once-per 1h --overdue 2h report true")
        self.assertIn("although it is due", output)
        self.assertEqual(self.count("cmdstat_publish:calls="), 0)

    def stand_by(self, hosts):
        """The job runs on the first host until its input has a line with its exit status."""
        words = f"{JOB} --on-success -w 6h backup -c".split() + ["echo runs; read s; exit $s"]
        winner = Command(self.fleet, hosts[0], words)
        self.fleet.await_still(winner.output)
        standbys = [Command(self.fleet, host, words) for host in hosts[1:]]
        self.fleet.pass_with_commands(30 * SECOND)
        return winner, standbys

    def end(self, winner, status):
        winner.process.stdin.write(b"%d\n" % status)
        winner.process.stdin.flush()
        self.fleet.await_still(winner.has_ended)

    def test_standbys_sleep_until_the_job_fails(self):
        winner, standbys = self.stand_by(self.fleet.add_hosts(4))
        monitor = Monitor(self.redis)
        self.fleet.pass_with_commands(40 * SECOND, SECOND)
        self.assertLess(len(script_calls(monitor.stop())), 40 * len(standbys))
        self.end(winner, 1)
        self.fleet.pass_with_commands(SECOND, STEP_MS)
        self.assertEqual(len(self.redis.call("KEYS backup")), 1)
        self.fleet.await_still(lambda: any(standby.output() for standby in standbys))

    def test_standbys_end_when_the_job_has_succeeded(self):
        winner, standbys = self.stand_by(self.fleet.add_hosts(3))
        self.end(winner, 0)
        self.fleet.pass_with_commands(SECOND, STEP_MS)
        self.fleet.await_still(lambda: all(standby.has_ended() for standby in standbys))
        self.assertEqual([(s.process.returncode, s.output()) for s in standbys], [(1, "")] * 2)

    def test_a_standby_takes_over_from_a_dead_host_after_the_ttl(self):
        hosts = self.fleet.add_hosts(2)
        winner, (standby,) = self.stand_by(hosts)
        hosts[0].process.kill()
        winner.kill()
        self.fleet.pass_with_commands(122 * SECOND)
        self.assertEqual(hosts[1].call("inspect", key="backup")["state"], "held")

    def test_a_standby_waits_out_a_cooldown_with_few_attempts(self):
        hosts = self.fleet.add_hosts(2)
        self.fleet.run(hosts[0], "run -n --at-least 100s backup true")
        monitor = Monitor(self.redis)
        standby = Command(self.fleet, hosts[1], f"{JOB} -w 6h backup echo runs".split())
        self.fleet.pass_with_commands(101 * SECOND)
        self.assertLess(len(script_calls(monitor.stop())), 101)
        self.fleet.await_still(standby.output)


class Others(FleetTest):
    def test_idle_daemons_never_list_the_channels(self):
        self.fleet.add_hosts(N_HOSTS)
        monitor = Monitor(self.redis)  # Redis 6.0 does not count subcommands
        self.fleet.pass_ms(2 * MINUTE)
        self.assertEqual(sum('"PUBSUB" "CHANNELS"' in line for line in monitor.stop()), 0)

    def doctor_among(self, n_absent):
        """The absent daemons precede the real ones on Redis's list."""
        (host,) = self.fleet.add_hosts(1)
        self.fleet.add_hosts(1, "[lease]\nprefix = wrong:\n")
        expiry_ms = self.fleet.clock.booted_at + self.fleet.clock.now + 30 * SECOND
        for _ in range(n_absent):
            member = f"{uuid.uuid1()} 30000"
            self.redis.call(f'ZADD rlockd:hosts {expiry_ms} "{member}"')
        return self.fleet.run(host, "doctor")

    def test_doctor_finds_a_wrong_prefix_among_a_thousand_hosts(self):
        status, output = self.doctor_among(1000)
        self.assertEqual(status, 1)
        self.assertIn('uses the prefix "wrong:"', output)
        self.assertRegex(output, r"and (\d+) more, of which \1 have not answered")
        self.assertNotIn("only the first", output)

    def test_doctor_says_if_it_has_left_hosts_out(self):
        self.assertIn("only the first 2000 other hosts were asked", self.doctor_among(2000)[1])


class LateRedis(FleetTest):
    def setUp(self):
        super().setUp()
        self.host, self.line = self.fleet.add_host_with_line()
        self.host.call("lock", key="held", ttl_ms=30 * SECOND)  # the tests outlast this ttl

    def fall_silent(self):
        """Returns the pauses between a command and the next attempts to connect."""
        self.line.set_delay(None)
        self.host.send("inspect", key="other")
        self.line.attempts = [self.fleet.clock.now]
        self.fleet.pass_ms(16 * SECOND)
        self.line.set_delay(0)
        times = self.line.attempts
        return [after - before for before, after in zip(times, times[1:])]

    def expect_held(self):
        self.fleet.pass_ms(30 * SECOND)
        self.assertNotIn("lost", self.host.notices)
        self.assertEqual(self.host.call("inspect", key="held")["state"], "held")

    def test_the_line_serves_a_connection_that_is_opened_as_the_silence_ends(self):
        """The tests rely on this whenever a daemon's random pause is 0 ms."""
        self.line.set_delay(None)
        self.line.set_delay(0)
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(self.line.address))
            client.sendall(b"PING\r\n")
            self.fleet.until(lambda: select.select([client], [], [], 0)[0], "reply", 0)
            self.assertEqual(client.recv(16), b"+PONG\r\n")

    def test_a_late_server_keeps_its_connection_and_the_lock(self):
        self.line.set_delay(1500)
        self.fleet.pass_ms(30 * SECOND)
        self.line.attempts.clear()
        self.fleet.pass_ms(MINUTE)
        self.expect_held()
        self.assertEqual(self.line.attempts, [])

    def test_a_silent_server_gets_no_more_time(self):
        longest = [SECOND + min(50 * 2 ** max(i - 1, 0), 2 * SECOND) for i in range(20)]
        pauses = self.fall_silent()
        self.assertGreaterEqual(len(pauses), 8)
        for pause_ms, longest_ms in zip(pauses, longest):
            self.assertLessEqual(pause_ms, longest_ms + 3 * STEP_MS)
        self.expect_held()

    def test_a_late_server_that_falls_silent_is_left_as_soon_as_after_a_failed_attempt(self):
        self.line.set_delay(800)
        self.host.call("inspect", key="other")
        pauses = self.fall_silent()
        self.assertGreater(pauses[0], 2 * SECOND)
        self.assertLessEqual(max(pauses), 3 * SECOND + 3 * STEP_MS)
        self.expect_held()

    def test_a_request_keeps_its_time_limit(self):
        self.line.set_delay(800)
        self.host.call("inspect", key="other")
        self.line.set_delay(2500)
        began_ms = self.fleet.clock.now
        self.assertIn("error", self.host.reply(self.host.send("lock", key="new", wait_ms=0)))
        self.assertLessEqual(self.fleet.clock.now - began_ms, SECOND + STEP_MS)

    def test_a_short_lease_prevents_the_extra_time(self):
        self.host.call("lock", key="short", ttl_ms=9 * SECOND)
        self.line.set_delay(800)
        self.host.call("inspect", key="other")
        self.assertLessEqual(self.fall_silent()[0], SECOND + 3 * STEP_MS)

    def test_the_extra_time_ends(self):
        self.line.set_delay(800)
        self.host.call("inspect", key="other")
        self.line.set_delay(0)
        self.fleet.pass_ms(30 * SECOND)
        self.assertLessEqual(self.fall_silent()[0], SECOND + 3 * STEP_MS)

    def test_a_job_that_is_skipped_late_asks_for_no_holder(self):
        self.fleet.add_hosts(1)[0].tick(KEYS, **DAILY)
        self.line.set_delay(300)
        monitor = Monitor(self.redis)
        self.assertEqual(self.host.tick(KEYS, **DAILY), 0)
        # The search for a holder begins with the script inspect, whose call ends with the key.
        last_words = {call.split()[-1].strip('"') for call in script_calls(monitor.stop())}
        self.assertEqual(last_words & set(KEYS), set())


if __name__ == "__main__":
    with ending_descendants():  # a killed rlock leaves its keeper, whose clock stands still
        unittest.main()
