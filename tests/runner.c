/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The test runner. It runs all suites, or the suites and folders that are named. Each test case
 * (TCase) of a suite is a job with its own process. Several jobs run side by side, because they
 * often wait for servers, and more do while a processor is idle. Those in longest_jobs.txt begin
 * first, so that no long job is last.
 *
 *     runner --+-- job --- test --- daemon, Redis, ...
 *              `-- job --- test
 *
 * A job's output is kept until it ends, so that the lines of two never mix.
 *
 * A failed assertion, a crash or a sanitizer's report in any of these processes fails the run. If
 * a job's only failures are tests that reached their time limit, the job runs once more at the
 * end. The summary counts these tests, and the skipped ones (lib/skip.h).
 *
 * gen/suites.h is made from the names of the files: tests/unit/proto/test_frame.c defines
 * test_frame_suite() and is called "frame" here. Knows nothing about any test.
 */

#include "tests/lib/skip.h"
#include "tests/schedule.h"

#include <check.h>
#include <glob.h>
#include <limits.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    JOBS_PER_CORE = 3,
    JOBS_PER_CORE_MAX = 6, /* while most jobs wait in real time */
    IDLE_SAMPLE_MS = 100,
    REAP_PAUSE_MS = 10,
    NAMES_MAX = 64,
    EXIT_USAGE = 64,
};

/* The result of a job, in memory that its process shares with the runner. */
struct tally {
    int n_passed, n_failures, n_errors, n_skipped;
    int n_timeouts;    /* errors of tests that reached their time limit */
    char failure[256]; /* the first failure or error */
};

struct job {
    const struct suite *suite;
    const char *case_name;
    pid_t pid; /* 0: does not run */
    int out_fd;
    double begin_s;
    struct tally *tally;
    struct tally before_repetition; /* all zero if the job ran only once */
};

/* A set of names for the summary. */
struct names {
    char *at[NAMES_MAX];
    size_t n;
};

#define SUITE(folder, name) Suite *test_##name##_suite(void);
#include "gen/suites.h"
#undef SUITE

static const struct suite suites[] = {
#define SUITE(dir, file) {.folder = #dir, .name = #file, .make = test_##file##_suite},
#include "gen/suites.h"
#undef SUITE
};

enum { N_SUITES = sizeof(suites) / sizeof(suites[0]) };

static struct job *jobs;
static size_t n_jobs;

/* What the skipped tests need. */
static struct names missing_packages, missing_others;

/* Sanitizers write their reports here, as JOB.PID, where JOB is the index in `jobs`. */
static char reports_dir[] = "/tmp/rlockd-reports.XXXXXX";

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static bool is_in_folder(const struct suite *suite, const char *folder)
{
    size_t len = strlen(folder);
    return strncmp(suite->folder, folder, len) == 0 &&
           (suite->folder[len] == '\0' || suite->folder[len] == '/');
}

/* Schedules the suite of this name, or those in the folder of this name and its subfolders; NULL:
 * all. Returns how many there are. */
static int suites_choose(struct schedule *schedule, const char *name)
{
    int n = 0;
    for (size_t i = 0; i < N_SUITES; i++) {
        if (name == NULL || strcmp(suites[i].name, name) == 0 || is_in_folder(&suites[i], name)) {
            schedule_add_suite(schedule, &suites[i]);
            n++;
        }
    }
    return n;
}

static bool has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void names_add(struct names *names, const char *name)
{
    for (size_t i = 0; i < names->n; i++) {
        if (strcmp(names->at[i], name) == 0) {
            return;
        }
    }
    if (names->n < NAMES_MAX) {
        names->at[names->n++] = strdup(name);
    }
}

/* Prints one line, or nothing for an empty set. */
static void names_print(const struct names *names, const char *lead, const char *separator)
{
    for (size_t i = 0; i < names->n; i++) {
        printf("%s%s", i == 0 ? lead : separator, names->at[i]);
    }
    if (names->n > 0) {
        putchar('\n');
    }
}

/* --- the process of a job --------------------------------------------------------------------- */

static void tally_add_result(struct tally *tally, TestResult *result)
{
    if (tr_rtype(result) == CK_PASS) {
        tally->n_passed++;
        return;
    }
    if (has_prefix(tr_msg(result), SKIP_PREFIX)) {
        tally->n_skipped++;
        return;
    }
    if (tr_rtype(result) == CK_FAILURE) {
        tally->n_failures++;
    } else {
        tally->n_errors++;
        tally->n_timeouts += strcmp(tr_msg(result), "Test timeout expired") == 0;
    }
    if (tally->failure[0] == '\0') {
        snprintf(tally->failure, sizeof(tally->failure), "%s:%d: %s (in %s)", tr_lfile(result),
                 tr_lno(result), tr_msg(result), tr_tcname(result));
    }
}

/* A test might read neither the output nor the status of a program, so reports go to files. gcc's
 * UBSan obeys log_path beside ASan only if both are linked statically, as the Makefile does. */
static void job_redirect_reports(const struct job *job)
{
    static const struct {
        const char *variable, *more;
    } sanitizers[] = {
        {"ASAN_OPTIONS", "handle_abort=1:verify_asan_link_order=0"}, /* tests preload clocks */
        {"UBSAN_OPTIONS", ""},
        {"TSAN_OPTIONS", ""},
    };
    for (size_t i = 0; i < sizeof(sanitizers) / sizeof(sanitizers[0]); i++) {
        const char *given = getenv(sanitizers[i].variable);
        char options[PATH_MAX];
        snprintf(options, sizeof(options), "%s:%s:log_path=%s/%td", given != NULL ? given : "",
                 sanitizers[i].more, reports_dir, job - jobs);
        setenv(sanitizers[i].variable, options, /* overwrite= */ 1);
    }
}

static _Noreturn void job_live(const struct job *job)
{
    job_redirect_reports(job);
    SRunner *runner = srunner_create(job->suite->make());
    srunner_run(runner, NULL, job->case_name, CK_SILENT);
    srunner_print(runner, CK_NORMAL);
    TestResult **results = srunner_results(runner);
    for (int i = 0; i < srunner_ntests_run(runner); i++) {
        tally_add_result(job->tally, results[i]);
    }
    free(results);
    srunner_free(runner);
    exit(EXIT_SUCCESS);
}

static void job_begin(struct job *job)
{
    pid_t runner_pid = getpid();
    fflush(stdout);
    job->begin_s = now_s();
    job->out_fd = memfd_create(job->suite->name, MFD_CLOEXEC);
    job->pid = fork();
    if (job->out_fd < 0 || job->pid < 0) {
        perror("runner");
        exit(EXIT_FAILURE);
    }
    if (job->pid == 0) {
        /* If the runner ends in any way, its jobs get SIGINT, as from Ctrl-C. Check passes it on
         * to the running test, and to its own process group, which is therefore not the
         * runner's. */
        setpgid(0, 0);
        prctl(PR_SET_PDEATHSIG, SIGINT);
        if (getppid() != runner_pid) {
            _exit(EXIT_FAILURE); /* the runner had already ended */
        }
        (void)dup2(job->out_fd, STDOUT_FILENO);
        (void)dup2(job->out_fd, STDERR_FILENO);
        job_live(job);
    }
}

/* --- the end of a job ------------------------------------------------------------------------- */

static int tally_n_checks(const struct tally *tally)
{
    return tally->n_passed + tally->n_failures + tally->n_errors;
}

/* Counts an error that no test has reported. */
static void tally_add_error(struct tally *tally, const char *what)
{
    tally->n_errors++;
    if (tally->failure[0] == '\0') {
        snprintf(tally->failure, sizeof(tally->failure), "%s", what);
    }
}

/* `what` is the message of a skipped test, after SKIP_PREFIX. */
static void missing_add(char *what)
{
    if (!has_prefix(what, SKIP_PACKAGES)) {
        names_add(&missing_others, what);
        return;
    }
    for (char *rest = what + strlen(SKIP_PACKAGES); rest != NULL;) {
        names_add(&missing_packages, strsep(&rest, " "));
    }
}

static bool begins_sanitizer_report(const char *line)
{
    static const char *const marks[] = {
        "ERROR: AddressSanitizer",  "ERROR: LeakSanitizer",    "ERROR: ThreadSanitizer",
        "WARNING: ThreadSanitizer", "Sanitizer: CHECK failed", ": runtime error: ",
    };
    for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
        if (strstr(line, marks[i]) != NULL) {
            return true;
        }
    }
    return false;
}

/* Prints and closes a file with output of the job, and counts the sanitizers' reports in it.
 * Skipped tests and Check's totals appear only in the runner's summary. */
static void job_read_output(const struct job *job, FILE *file)
{
    char *line = NULL;
    size_t cap = 0;
    if (file == NULL) {
        tally_add_error(job->tally, "cannot read the job's output");
        return;
    }
    rewind(file);
    while (getline(&line, &cap, file) > 0) {
        line[strcspn(line, "\n")] = '\0';
        char *skip = strstr(line, ": " SKIP_PREFIX);
        if (skip != NULL) {
            missing_add(skip + strlen(": " SKIP_PREFIX));
        } else if (strstr(line, "%: Checks: ") == NULL) {
            puts(line);
        }
        if (begins_sanitizer_report(line)) {
            tally_add_error(job->tally, line);
        }
    }
    free(line);
    (void)fclose(file);
}

static void job_read_reports(const struct job *job)
{
    char pattern[PATH_MAX];
    glob_t reports = {0};
    snprintf(pattern, sizeof(pattern), "%s/%td.*", reports_dir, job - jobs);
    (void)glob(pattern, 0, NULL, &reports);
    for (size_t i = 0; i < reports.gl_pathc; i++) {
        job_read_output(job, fopen(reports.gl_pathv[i], "re"));
        (void)unlink(reports.gl_pathv[i]);
    }
    globfree(&reports);
}

static void job_end(struct job *job, int status)
{
    job->pid = 0;
    double took_s = now_s() - job->begin_s;
    printf("%-18s %4d checks %6.1f s  %s", job->suite->name, tally_n_checks(job->tally), took_s,
           job->case_name);
    if (job->tally->n_skipped > 0) {
        printf(", %d skipped", job->tally->n_skipped);
    }
    if (status != 0) { /* whatever it counted */
        printf(", %s %d", WIFSIGNALED(status) ? "killed by signal" : "ended with status",
               WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
        tally_add_error(job->tally, "the job's own process");
    }
    putchar('\n');
    job_read_output(job, fdopen(job->out_fd, "r"));
    job_read_reports(job);
}

/* --- all jobs --------------------------------------------------------------------------------- */

static void jobs_create(const struct schedule *schedule)
{
    struct tally *tallies = mmap(NULL, SCHEDULE_JOBS_MAX * sizeof(*tallies), PROT_READ | PROT_WRITE,
                                 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    n_jobs = schedule->n_jobs;
    jobs = calloc(n_jobs, sizeof(*jobs));
    if (tallies == MAP_FAILED || jobs == NULL) {
        perror("runner");
        exit(EXIT_FAILURE);
    }
    for (size_t i = 0; i < n_jobs; i++) {
        jobs[i].suite = schedule->jobs[i].suite;
        jobs[i].case_name = schedule->jobs[i].case_name;
        jobs[i].tally = &tallies[i];
    }
}

/* Returns whether a job has ended. `options` are those of waitpid(2). */
static bool jobs_reap_one(int options)
{
    int status;
    pid_t pid = waitpid(-1, &status, options);
    for (size_t i = 0; pid > 0 && i < n_jobs; i++) {
        if (jobs[i].pid == pid) {
            job_end(&jobs[i], status);
        }
    }
    return pid != 0;
}

/* The time for which the runner's processors together have been idle, in clock ticks. */
static long long read_idle_ticks(void)
{
    cpu_set_t cores;
    FILE *file =
        sched_getaffinity(0, sizeof(cores), &cores) == 0 ? fopen("/proc/stat", "re") : NULL;
    if (file == NULL) {
        return 0;
    }
    long long sum = 0;
    for (char line[256]; fgets(line, sizeof(line), file) != NULL && has_prefix(line, "cpu");) {
        char *next = line + strlen("cpu");
        if (*next == ' ' || !CPU_ISSET(strtol(next, &next, 10), &cores)) {
            continue;
        }
        long long ticks = 0;
        for (int field = 0; field < 4; field++) { /* user, nice, system, idle */
            ticks = strtoll(next, &next, 10);
        }
        sum += ticks;
    }
    (void)fclose(file);
    return sum;
}

/* Waits until a job has ended, and returns true, or until a processor has been partly idle. */
static bool jobs_await_room(void)
{
    for (;;) {
        long long idle_ticks = read_idle_ticks();
        for (int ms = 0; ms < IDLE_SAMPLE_MS; ms += REAP_PAUSE_MS) {
            if (jobs_reap_one(WNOHANG)) {
                return true;
            }
            (void)poll(NULL, 0, REAP_PAUSE_MS);
        }
        if ((read_idle_ticks() - idle_ticks) * 1000 / sysconf(_SC_CLK_TCK) >= IDLE_SAMPLE_MS / 4) {
            return false;
        }
    }
}

/* Jobs beyond `n_usual` begin only while the running ones leave a processor idle. */
static void jobs_run(int n_usual, int n_max)
{
    int n_running = 0;
    for (size_t i = 0; i < n_jobs; i++) {
        while (n_running >= n_usual && (n_running < n_max ? jobs_await_room() : jobs_reap_one(0))) {
            n_running--;
        }
        job_begin(&jobs[i]);
        n_running++;
    }
    for (; n_running > 0; n_running--) {
        (void)jobs_reap_one(0);
    }
}

/* Check cannot select a single test, so the whole job runs again, and must pass as a whole. */
static void jobs_repeat_timeouts(void)
{
    for (size_t i = 0; i < n_jobs; i++) {
        struct tally *tally = jobs[i].tally;
        if (tally->n_timeouts > 0 && tally->n_timeouts == tally->n_failures + tally->n_errors) {
            jobs[i].before_repetition = *tally;
            *tally = (struct tally){0};
            job_begin(&jobs[i]);
            (void)jobs_reap_one(0);
        }
    }
}

/* Prints the summary, and returns whether the run has passed. The failures are listed again,
 * because people read the end. The last line has Check's format, and omits skipped tests. */
static bool jobs_sum_up(void)
{
    struct tally sum = {0};
    int n_repeated = 0;
    for (size_t i = 0; i < n_jobs; i++) {
        const struct tally *tally = jobs[i].tally, *before = &jobs[i].before_repetition;
        if (before->n_timeouts > 0) {
            printf("repeated: %s: %s\n", jobs[i].suite->name, before->failure);
        }
        if (tally->n_failures + tally->n_errors > 0) {
            printf("failed: %s: %s\n", jobs[i].suite->name, tally->failure);
        }
        n_repeated += before->n_timeouts;
        sum.n_passed += tally->n_passed;
        sum.n_failures += tally->n_failures;
        sum.n_errors += tally->n_errors;
        sum.n_skipped += tally->n_skipped;
    }
    if (missing_packages.n > 0 && getenv("RLOCK_TEST_REQUIRE_PACKAGES") != NULL) {
        puts("failed: packages are missing, and RLOCK_TEST_REQUIRE_PACKAGES is set");
        sum.n_errors++;
    }
    names_print(&missing_others, "Skipped tests need: ", ", ");
    names_print(&missing_packages,
                "Skipped tests need packages; install them with: daemon/tools/deps.sh ", " ");
    printf("Skipped: %d, Repeated: %d\n", sum.n_skipped, n_repeated);
    int n_checks = tally_n_checks(&sum);
    printf("%d%%: Checks: %d, Failures: %d, Errors: %d\n",
           n_checks > 0 ? (int)(100L * sum.n_passed / n_checks) : 0, n_checks, sum.n_failures,
           sum.n_errors);
    return n_checks + sum.n_skipped > 0 && sum.n_passed == n_checks;
}

static int jobs_wanted(int n_per_core)
{
    const char *given = getenv("JOBS");
    if (given != NULL && atoi(given) > 0) {
        return atoi(given);
    }
    cpu_set_t cores;
    if (sched_getaffinity(0, sizeof(cores), &cores) != 0) {
        return n_per_core;
    }
    return n_per_core * CPU_COUNT(&cores);
}

/* A developer's variables would override the options of every daemon, and could send the tests to a
 * real Redis. In a container, `rlock doctor` has other remedies. */
static void forget_daemon_options(void)
{
    unsetenv("container");
    char **kept = environ;
    for (char **variable = environ; *variable != NULL; variable++) {
        if (strncasecmp(*variable, "RLOCKD_", strlen("RLOCKD_")) != 0) {
            *kept++ = *variable;
        }
    }
    *kept = NULL;
}

/* Tests inherit the runner's command line, and the daemon shows it in its replies. Their lengths
 * must not depend on how many suites are named. */
static void forget_arguments(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        memset(argv[i], 0, strlen(argv[i]));
    }
}

static int complain_of(const char *name)
{
    fprintf(stderr, "runner: there is no suite \"%s\"; there are:", name);
    for (size_t i = 0; i < N_SUITES; i++) {
        fprintf(stderr, " %s", suites[i].name);
    }
    fprintf(stderr, "\n");
    return EXIT_USAGE;
}

int main(int argc, char **argv)
{
    forget_daemon_options();
    /* In seconds. This only ends tests that hang: no other test takes so long, even on a slow
     * machine. */
    (void)setenv("CK_DEFAULT_TIMEOUT", "600", /* overwrite= */ 0);
    struct schedule *schedule = schedule_new();
    for (int i = 1; i < argc; i++) {
        if (suites_choose(schedule, argv[i]) == 0) {
            return complain_of(argv[i]);
        }
    }
    if (argc == 1) {
        (void)suites_choose(schedule, NULL);
    }
    schedule_begin_with(schedule, "tests/longest_jobs.txt");
    jobs_create(schedule);
    forget_arguments(argc, argv);

    /* As in the daemon: writing to a closed socket is an error, and does not end the process. */
    signal(SIGPIPE, SIG_IGN);
    signal(SIGINT, SIG_DFL); /* shells ignore it in programs that they start in the background */
    /* Lines are written at once, also into a file or pipe, so that a hang can be seen. */
    setvbuf(stdout, NULL, _IOLBF, 0);
    /* Tests also run programs as other users. */
    if (mkdtemp(reports_dir) == NULL || chmod(reports_dir, S_ISVTX | 0733) != 0) {
        perror("runner");
        return EXIT_FAILURE;
    }
    jobs_run(jobs_wanted(JOBS_PER_CORE), jobs_wanted(JOBS_PER_CORE_MAX));
    jobs_repeat_timeouts();
    (void)rmdir(reports_dir);
    return jobs_sum_up() ? EXIT_SUCCESS : EXIT_FAILURE;
}
