/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the log: the format of its lines, and that a reader who does not read costs lines, but
 * never blocks the daemon. stderr is replaced by a pipe; each test has a process of its own, or
 * restores stderr.
 */

#include "daemon/base/log.h"
#include "tests/lib/scratch.h"

#include <check.h>
#include <fcntl.h>
#include <limits.h>
#include <pty.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

Suite *test_log_suite(void);

static int pipe_fds[2];
static int saved_stderr;

static void open_pipe(void)
{
    signal(SIGPIPE, SIG_IGN);
    ck_assert_int_eq(pipe(pipe_fds), 0);
    saved_stderr = dup(STDERR_FILENO);
    ck_assert_int_ge(dup2(pipe_fds[1], STDERR_FILENO), 0);
    close(pipe_fds[1]);
    log_setup(LOG_LEVEL_INFO, /* with_priority= */ false);
}

static void close_pipe(void)
{
    dup2(saved_stderr, STDERR_FILENO);
    close(saved_stderr);
    close(pipe_fds[0]);
}

/* Returns the output so far, which is already in the pipe. */
static const char *written(void)
{
    static char text[4 * PIPE_BUF];
    int flags = fcntl(pipe_fds[0], F_GETFL);
    fcntl(pipe_fds[0], F_SETFL, flags | O_NONBLOCK);
    ssize_t len = read(pipe_fds[0], text, sizeof(text) - 1);
    text[len > 0 ? len : 0] = '\0';
    return text;
}

START_TEST(a_line_is_what_it_says)
{
    log_info("peer %d says \"%s\"", 7, "hello");
    ck_assert_str_eq(written(), "peer 7 says \"hello\"\n");
}
END_TEST

START_TEST(the_journal_gets_a_priority)
{
    log_setup(LOG_LEVEL_DEBUG, /* with_priority= */ true);
    log_error("a");
    log_warning("b");
    log_notice("c");
    log_info("d");
    log_debug("e");
    ck_assert_str_eq(written(), "<3>a\n<4>b\n<5>c\n<6>d\n<7>e\n");
}
END_TEST

/* In a file, lines need the time. Z means UTC, whatever the time zone of the machine is. */
START_TEST(a_file_gets_the_time)
{
    char path[SCRATCH_PATH_CAP], line[128];
    struct tm tm = {0};
    setenv("TZ", "EST5", 1);
    tzset();
    int fd = open(scratch_path(path, "log"), O_RDWR | O_CREAT, 0600);
    dup2(fd, STDERR_FILENO);
    log_setup(LOG_LEVEL_INFO, /* with_priority= */ false);
    log_info("a line");
    ssize_t len = pread(fd, line, sizeof(line) - 1, 0);
    line[len > 0 ? len : 0] = '\0';
    const char *rest = strptime(line, "%Y-%m-%dT%H:%M:%S", &tm);
    ck_assert_msg(rest != NULL && rest[0] == '.', "%s", line);
    ck_assert_str_eq(rest + 4, "Z a line\n");
    ck_assert_int_le(labs(timegm(&tm) - time(NULL)), 60);
}
END_TEST

/* The file is emptied, as by logrotate's copytruncate: the log goes on at its beginning, without a
 * hole. */
START_TEST(a_file_can_be_emptied)
{
    char path[SCRATCH_PATH_CAP], text[128] = "";
    int fd = open(scratch_path(path, "log"), O_RDWR | O_CREAT, 0600);
    dup2(fd, STDERR_FILENO);
    log_setup(LOG_LEVEL_INFO, /* with_priority= */ false);
    log_info("a line");
    ck_assert_int_eq(ftruncate(fd, 0), 0);
    log_info("another");
    ck_assert_int_gt(pread(fd, text, sizeof(text) - 1, 0), 0);
    ck_assert_msg(strstr(text, "Z another\n") != NULL, "%s", text);
}
END_TEST

/* --- the journal ------------------------------------------------------------------------------ */

static char journal_path[SCRATCH_PATH_CAP];

static int open_journal(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    scratch_path(journal_path, "journal"); /* the first call forks, and that child has no socket */
    int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
    strncpy(address.sun_path, journal_path, sizeof(address.sun_path) - 1);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    log_setup(LOG_LEVEL_INFO, /* with_priority= */ true);
    log_use_systemd(journal_path);
    return fd;
}

static const char *received(int fd)
{
    static char text[4 * PIPE_BUF];
    ssize_t len = recv(fd, text, sizeof(text) - 1, MSG_DONTWAIT);
    text[len > 0 ? len : 0] = '\0';
    return text;
}

#define JOURNAL_HEAD(priority) "PRIORITY=" priority "\nSYSLOG_IDENTIFIER=rlockd\nMESSAGE="

START_TEST(the_journal_gets_fields)
{
    struct log_limit limit = {0};
    int fd = open_journal();
    log_due(&limit, LOG_LEVEL_WARNING, "lost key=\"a b=c\" fence=17 held_ms=5 at=\"\" X=1 =2 end=");
    ck_assert_str_eq(received(fd),
                     JOURNAL_HEAD("4") "lost key=\"a b=c\" fence=17 held_ms=5 at=\"\" "
                                       "X=1 =2 end=\nRLOCKD_KEY=a b=c\n"
                                       "RLOCKD_FENCE=17\nRLOCKD_HELD_MS=5\n"
                                       "RLOCKD_AT=\nRLOCKD_END=\n");
    /* Only lines in which foreign text is quoted have fields. */
    log_info("redis says key=\"x\"\nRLOCKD_KEY=y");
    ck_assert_str_eq(received(fd), JOURNAL_HEAD("6") "redis says key=\"x\"?RLOCKD_KEY=y\n");
    ck_assert_str_eq(written(), "");
}
END_TEST

/* Lines that may be very many are written later, but before the next other line. */
START_TEST(many_lines_are_written_at_once)
{
    static const char one[] = "held key=\"k\"", two[] = "held key=\"\\x1b\"";
    log_setup(LOG_LEVEL_INFO, /* with_priority= */ true);
    log_facts(LOG_LEVEL_NOTICE, one, strlen(one));
    log_facts(LOG_LEVEL_NOTICE, two, strlen(two));
    ck_assert(log_needs_flush());
    ck_assert_str_eq(written(), "");
    log_info("other");
    ck_assert_str_eq(written(), "<5>held key=\"k\"\n<5>held key=\"\\x1b\"\n<6>other\n");
    for (int i = 0; i < 1000; i++) {
        log_facts(LOG_LEVEL_NOTICE, one, strlen(one));
    }
    log_flush();
    ck_assert(!log_needs_flush());
    ck_assert_uint_eq(log_dropped(), 0);
    log_facts(LOG_LEVEL_DEBUG, one, strlen(one));
    ck_assert(!log_needs_flush());

    int fd = open_journal();
    log_facts(LOG_LEVEL_NOTICE, one, strlen(one));
    log_facts(LOG_LEVEL_NOTICE, one, strlen(one));
    log_flush();
    for (int i = 0; i < 2; i++) {
        ck_assert_str_eq(received(fd), JOURNAL_HEAD("5") "held key=\"k\"\nRLOCKD_KEY=k\n");
    }
}
END_TEST

/* If the journal is too slow or gone, lines go to stderr. */
START_TEST(a_journal_that_takes_nothing_is_not_waited_for)
{
    int fd = open_journal();
    while (*written() == '\0') {
        log_notice("a line");
    }
    while (*received(fd) != '\0') {
    }
    log_notice("again");
    ck_assert_str_eq(received(fd), JOURNAL_HEAD("5") "again\n");
    ck_assert_str_eq(written(), "");
    close(fd);
    log_notice("gone");
    ck_assert_str_eq(written(), "<5>gone\n");
}
END_TEST

START_TEST(a_level_that_is_off_says_nothing)
{
    struct log_limit limit = {0};
    log_setup(LOG_LEVEL_WARNING, /* with_priority= */ false);
    log_notice("no");
    log_limited(&limit, 1000, LOG_LEVEL_INFO, "no");
    log_warning("yes");
    ck_assert_str_eq(written(), "yes\n");
    ck_assert_uint_eq(limit.held_back, 0);
    ck_assert(log_is_on(LOG_LEVEL_ERROR));
    ck_assert(!log_is_on(LOG_LEVEL_NOTICE));
}
END_TEST

START_TEST(control_characters_cannot_make_a_second_line)
{
    log_info("a\nb\x1b[0m\tc\x7f \xc3\xa9");
    ck_assert_str_eq(written(), "a?b?[0m?c? \xc3\xa9\n");
}
END_TEST

START_TEST(a_long_line_is_cut)
{
    char *text = malloc(3 * PIPE_BUF);
    memset(text, 'x', 3 * PIPE_BUF - 1);
    text[3 * PIPE_BUF - 1] = '\0';
    log_info("%s", text);
    const char *line = written();
    ck_assert_uint_le(strlen(line), PIPE_BUF);
    ck_assert_uint_gt(strlen(line), PIPE_BUF - 8);
    ck_assert_int_eq(line[strlen(line) - 1], '\n');
    free(text);
}
END_TEST

/* If a line could block, this test would hang on its second half. */
START_TEST(a_full_pipe_loses_lines_and_counts_them)
{
    uint64_t before = log_dropped();
    for (int i = 0; i < 100000; i++) {
        log_info("a line that nobody reads, number %d", i);
    }
    ck_assert_uint_gt(log_dropped(), before);
    before = log_dropped();
    while (*written() != '\0') {
    }
    log_info("there is room again");
    ck_assert_str_eq(written(), "there is room again\n");
    ck_assert_uint_eq(log_dropped(), before);
}
END_TEST

/* As in a stalled ssh session. A terminal is writable while it has room for a single byte. */
START_TEST(a_full_terminal_loses_lines)
{
    int master, terminal;
    ck_assert_int_eq(openpty(&master, &terminal, NULL, NULL, NULL), 0);
    ck_assert_int_ge(dup2(terminal, STDERR_FILENO), 0);
    log_setup(LOG_LEVEL_INFO, /* with_priority= */ false);
    uint64_t n_dropped = log_dropped();
    for (int i = 0; i < 1000; i++) {
        log_info("%*s", 3001, "a long line");
    }
    ck_assert_uint_gt(log_dropped(), n_dropped);
    ck_assert_int_eq(fcntl(terminal, F_GETFL) & O_NONBLOCK, 0);
    close(terminal);
    close(master);
}
END_TEST

START_TEST(a_reader_that_has_gone_loses_lines)
{
    uint64_t before = log_dropped();
    close(pipe_fds[0]);
    log_info("to nobody");
    ck_assert_uint_eq(log_dropped(), before + 1);
    pipe_fds[0] = -1;
}
END_TEST

START_TEST(a_full_disk_loses_lines)
{
    uint64_t before = log_dropped();
    int fd = open("/dev/full", O_WRONLY);
    ck_assert_int_ge(dup2(fd, STDERR_FILENO), 0);
    log_info("to a disk without room");
    ck_assert_uint_eq(log_dropped(), before + 1);
}
END_TEST

START_TEST(a_limit_holds_lines_back_and_says_how_many)
{
    struct log_limit limit = {0};
    for (int i = 0; i < 4; i++) {
        log_limited(&limit, INT64_MAX, LOG_LEVEL_INFO, "again %d", i);
    }
    ck_assert_str_eq(written(), "again 0\n");
    log_limited(&limit, /* every_ms= */ 0, LOG_LEVEL_INFO, "at last");
    ck_assert_str_eq(written(), "at last (3 more held back)\n");
    log_limited(&limit, /* every_ms= */ 0, LOG_LEVEL_INFO, "and on");
    ck_assert_str_eq(written(), "and on\n");
}
END_TEST

START_TEST(a_limit_may_allow_some_lines_in_a_row)
{
    struct log_limit limit = {.burst = 3};
    for (int i = 0; i < 5; i++) {
        if (log_is_due(&limit, INT64_MAX, LOG_LEVEL_INFO)) {
            log_due(&limit, LOG_LEVEL_INFO, "%d", i);
        }
    }
    ck_assert_str_eq(written(), "0\n1\n2\n");
    ck_assert(!log_is_due(&limit, INT64_MAX, LOG_LEVEL_DEBUG)); /* off: not even held back */
    ck_assert(log_is_due(&limit, /* every_ms= */ 0, LOG_LEVEL_INFO));
    log_due(&limit, LOG_LEVEL_INFO, "on");
    ck_assert_str_eq(written(), "on (2 more held back)\n");
}
END_TEST

Suite *test_log_suite(void)
{
    Suite *suite = suite_create("log");
    TCase *tcase = tcase_create("log");
    tcase_add_checked_fixture(tcase, open_pipe, close_pipe);
    tcase_add_test(tcase, a_line_is_what_it_says);
    tcase_add_test(tcase, the_journal_gets_a_priority);
    tcase_add_test(tcase, a_file_gets_the_time);
    tcase_add_test(tcase, a_file_can_be_emptied);
    tcase_add_test(tcase, the_journal_gets_fields);
    tcase_add_test(tcase, many_lines_are_written_at_once);
    tcase_add_test(tcase, a_journal_that_takes_nothing_is_not_waited_for);
    tcase_add_test(tcase, a_level_that_is_off_says_nothing);
    tcase_add_test(tcase, control_characters_cannot_make_a_second_line);
    tcase_add_test(tcase, a_long_line_is_cut);
    tcase_add_test(tcase, a_full_pipe_loses_lines_and_counts_them);
    tcase_add_test(tcase, a_full_terminal_loses_lines);
    tcase_add_test(tcase, a_reader_that_has_gone_loses_lines);
    tcase_add_test(tcase, a_full_disk_loses_lines);
    tcase_add_test(tcase, a_limit_holds_lines_back_and_says_how_many);
    tcase_add_test(tcase, a_limit_may_allow_some_lines_in_a_row);
    suite_add_tcase(suite, tcase);
    return suite;
}
