# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Today's wording of the messages for people that released tests in C expect. See run.sh.
/"-w", "0\.1", "-E", "0", "k"/{n;s/did not get k: /timed out after /}
s/did not get (k): Terminated/stopped waiting for \\"\1\\": received SIGTERM/
s/did not get (k): Interrupt/stopped waiting for \\"\1\\": received SIGINT/
s/did not get (k) within 0\.2s:/timed out after 0.2s waiting for \\"\1\\":/
s/did not get k within (0\.)?"/timed out after "/
s/did not get ([a-z]):/cannot acquire \\"\1\\":/
s/it was granted, but is over/the lock was granted, but ended/
s/the daemon has gone: waiting for the next one/the daemon has stopped; waiting for it to start again/
# The cause follows this sentence, so the output is compared only up to its end.
/said = rlock_says\(69, "ping", "--redis", NULL\);/{N;s/ck_assert_str_eq/said[strlen("rlock: the daemon is not connected to Redis")] = 0; &/}
s/"rlock: the daemon is (there, but )?not connected to Redis;[^"]*"/"rlock: the daemon is not connected to Redis"/
s/Redis may have forgotten locks/Redis might have lost data/
s/it asks for more than its share/this user asks for more than its share/
s/which is no lock/which is not a lock/
s/no lock can be taken/no lock can be acquired/
s/held by nobody, but kept taken by --at-least or after a loss/released, but still locked because of --at-least or lock.rest_after_loss/
/still locked because of (--at-least or )?"$/{N;s/"\n *"//}
s/still locked because of --at-least or lock\.rest_after_loss/still locked until its cooldown ends/
s/free now; it was released, but still locked until its cooldown ends/free now; ended its cooldown/
s/; free when no holder is left \(--now: at once\)/; the key is free when the last holder has ended, or at once with --now/
s/its share uid=/its share of the daemon uid=/
s/Prometheus is told nothing/metrics are not served/
s/or its lock is over/or its lock has ended/
/belongs to another/!s/unknown, or its lock has ended/& or belongs to another user/
s/not a master: that is/not a master; the master is/
s/got k after 0\./acquired \\"k\\" after 0./
s/ seconds, with fence / seconds, with fencing token /
s/\(-w forever waits until it is free\)/(-w sets a longer wait, such as -w forever)/
s/"s: held by pid 33/"s waiting for \\"k\\": held by pid 33/
s/"somebody else holds it"/"held by another process"/
s/somebody else held it until/held by another process until/
s/it is held by the rlock that this one runs under, which would wait /this command already runs under that lock and would wait /
s/for its own end; see --nested/for itself; \\"rlock run --nested\\" reuses the outer lock/
s/^#define KINDS_NESTED_NOW .*/#define KINDS_NESTED_NOW KINDS_NESTED/
s/not a time \(2, 0\.5, 10m\): /not a time: /
s/connections: 10000 need 30064 descriptors, and 200 are /connections = 10000 needs 30064 file descriptors, but /
s/allowed \(RLIMIT_NOFILE\): 45 are served/RLIMIT_NOFILE allows 200, so only 45 connections are served/
s/limit of 1000 jobs/limit of 5000 jobs/
s/"type   nothing/"remedy nothing/
s/\^type \*/^remedy */g
# `rlock doctor` names the command that Redis refuses.
s/\{"-set", "no lock can be acquired: "\}/{"-set", "refuses SET, which locks and jobs need: "}/
# The finding of a host that has never had company has the title "alone".
s/\(strstr\(said, "wrong"\) != NULL\) ==/(strstr(said, "wrong") || strstr(said, "\\nalone  ")) ==/
# A message of rlock can follow the command's reaction to the signal that it reports.
s/(command_expect\(run|stream_count\(run->said), "\\ntold\\n"\)/\1, "told\\n")/
# The completion also offers the later commands, and the later actions of `rlock admin`.
# That of 0.2.0, which lacks `sandbox`, has its own list of commands.
/<history><top>/{N;/<sandbox>/s/<history><top>/<history><jobs><top>/}
s/(completion_of\("admin", "", NULL\), )"<replace>"/\1"<replace><shutdown>"/
/<sandbox>/s/<ping><force-unlock>/<ping><end-cooldown><force-unlock>/
# No daemon answers for the made-up value of the key `lamp`.
/"show", "lamp"/{n;s/held on another host\\n/held by an unknown daemon that does not answer/}
# Later versions add metrics. Each released metric must still be there.
/START_TEST\(test_names\)/,/^END_TEST/s/ck_assert_int_eq\(n, 0\)/ck_assert_int_le(n, 0)/
# This test would wait for ever for a message between daemons that they no longer send.
/tcase_add_test\(tcase, test_first_reply_cancels_the_others\);/d
# `rlock show` also asks for the record of a job, and these fake daemons have stopped its clock.
/fake_daemon_reply\(&fake, fake_daemon_hear\(&fake\), (reply|result)\);$/{N;s/command_expect_end\(look\)/if (strcmp(argv[1], "show") == 0 \&\& fake_daemon_expect(\&fake, "ping")) fake_daemon_reply(\&fake, fake_daemon_hear(\&fake), "\\"result\\":{}"); &/}

# A fake daemon answers every request with "pong", which is no valid reply to `refresh`.
/^static void reconnect_take_back/,/^}/s/fake_daemon_reply.*pong.*/if (!strstr(fake.request, "refresh")) &/
# rlock reuses the reply to `inspect` for its message, so a fake daemon is not asked twice.
/fake_daemon_reply\(&fake, hear\("inspect"\), (holders|abandoned|STATE\("elsewhere", ""\))/{N;s/\n *fake_daemon_reply\(&fake, hear\("inspect"\).*//}
# A program that is missing on all hosts makes its job fail, as it did in 0.5.0.
s/(NEVER_STARTED, 127, )"new", "-"/\1"failed", "exit=127"/
# Only a scheduled job gets the long ttl, so these tests of that ttl need -n beside --at-least.
s/"run", (option, "k", "sh", "-c", TIME_IGNORE_TERM)/"run", "-n", \1/
# A scrape sends the digest of its script instead of the text.
s/METRICS_SCRIPT_BYTES_MIN = 4000/METRICS_SCRIPT_BYTES_MIN = 0/
# A help page has its examples before its options, and no longer at its end.
s/setenv\("EXAMPLES", examples, 1\);/char *end = strstr(examples, "\\nOptions:\\n"); if (end) *end = 0; &/
# Skips and `rlock show` advise end-cooldown, unless no run of the job is recorded.
s/^(#define UNLOCK .*)force-unlock/\1end-cooldown/
/"rlock run --at-least 7d job" ENDS/s/UNLOCK/"force-unlock --socket * job"/
s/rerun \*force-unlock/rerun *end-cooldown/
s/"worked\\n\*: free now; \*/"worked\\n*ended its cooldown*/
# A record that is in flight while the clock jumps would put its run into the next period.
/^static void block_by_longer_period/,/^}/s/jump_to\(HOUR_MS\);/job_await_state(second->rlockd, "job", "ok"); &/
# rlock_free() waits as long as in 0.6.0, so its worker is no longer the first to return.
/ck_assert_int_eq\(workers\[FREES\].rank, 0\);/d
# The libraries accept a repeated key, which they used to refuse.
/the key k is named twice/d
/assertRaisesRegex\(TypeError, "account\/7\.\*twice"\)/,+1d
s/\[\[\["k", "k"\]\], /[/
s/"rlockd:x", "k,k"\)/"rlockd:x")/
# In Python, an uncaught exception is a crash, as it was in 0.6.0.
s/("pass", "sys.exit\(1\)"), "raise OSError", "raise KeyboardInterrupt"/\1/
# These tests list all error classes of the Python package, and all names that it uses of `time`.
s/if name.endswith\("Error"\):/if name.endswith("Error") and name != "BusyError":/
s/^(    "time": "monotonic sleep[a-z_ ]*)"/\1 localtime clock_gettime_ns CLOCK_REALTIME"/
# gevent can miss the end of a first child, so that waitpid() hangs.
s/("gevent": "from gevent import) (monkey; monkey.patch_all\(\))"/\1 get_hub, \2; get_hub().loop.install_sigchld()"/
# The jobs in the help name their program, and --once-per checks that this program exists.
s|^    "eval \\"\$\{EXAMPLES|    "backup=/usr/local/bin/backup; EXAMPLES=${EXAMPLES//$backup/$RLOCK};"\n&|
# The module of 0.2.0 can set a negative timeout, of which today's Node.js warns.
s|"exec node (tests/node/case_client.mjs)"|"exec node --no-warnings \1"|
# A test of 0.4.0 deletes a busy key that its next holder might already have.
s/^(  makeBusy: \(key\) => )(otherProgram\.call\("lock", \{ key \}\)),/  busyKeys: new Set(),\n\1daemon.busyKeys.add(key) \&\& \2,/
/^  async makeFree\(key\) \{/,/^  \},/s/^    (await redis\("DEL", key\);)/    if (!daemon.busyKeys.delete(key)) \1/
