/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The test runner: every suite, or those that are named, or whose folder is. Each is a process of
 * its own, and some run side by side, since they wait more than they compute. Those in tests/alone/
 * measure something that a busy machine would spoil: they run last and one by one.
 *
 *     runner --+-- suite --- test --- daemon, Redis, ...
 *              `-- suite --- test
 *
 * A suite's output is kept until it ends, so that the lines of two never mix.
 *
 * If a few of several suites fail, these run once more, one by one: the others may have kept the
 * machine busy for longer than a test waits. The summary names them, whatever comes of it.
 *
 * gen/suites.h is made from the names of the files: tests/unit/test_frame.c defines
 * test_frame_suite() and is called "frame" here. Knows nothing about any test.
 */

#include <check.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { JOBS_PER_CORE = 3, AGAIN_MAX = 3, EXIT_USAGE = 64 };

/* The result of a suite, in memory that its process shares with the runner. */
struct tally {
    int n_checks, n_failures, n_errors;
    char failure[256]; /* the first one */
};

struct suite {
    const char *folder, *name;
    Suite *(*make)(void);
    bool is_chosen;
    pid_t pid; /* 0: does not run */
    int out_fd;
    double begin_s;
    struct tally *tally;
    char first_failure[sizeof(((struct tally *)NULL)->failure)]; /* empty: runs only once */
};

#define SUITE(folder, name) Suite *test_##name##_suite(void);
#include "gen/suites.h"
#undef SUITE

static struct suite suites[] = {
#define SUITE(folder, name) {#folder, #name, test_##name##_suite, false, 0, -1, 0, NULL, ""},
#include "gen/suites.h"
#undef SUITE
};

enum { N_SUITES = sizeof(suites) / sizeof(suites[0]) };

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* Selects the suite of this name, or those in the folder of this name; NULL: all. Returns how many
 * there are. */
static int suites_choose(const char *name)
{
    int n = 0;
    for (size_t i = 0; i < N_SUITES; i++) {
        if (name == NULL || strcmp(suites[i].name, name) == 0 ||
            strcmp(suites[i].folder, name) == 0) {
            suites[i].is_chosen = true;
            n++;
        }
    }
    return n;
}

static _Noreturn void suite_live(const struct suite *suite)
{
    SRunner *runner = srunner_create(suite->make());
    srunner_run_all(runner, CK_SILENT);
    int n_failed = srunner_ntests_failed(runner);
    TestResult **failed = srunner_failures(runner);
    if (n_failed > 0) {
        srunner_print(runner, CK_NORMAL);
        snprintf(suite->tally->failure, sizeof(suite->tally->failure), "%s:%d: %s",
                 tr_lfile(failed[0]), tr_lno(failed[0]), tr_msg(failed[0]));
    }
    for (int i = 0; i < n_failed; i++) {
        suite->tally->n_errors += tr_rtype(failed[i]) == CK_ERROR;
    }
    suite->tally->n_failures = n_failed - suite->tally->n_errors;
    suite->tally->n_checks = srunner_ntests_run(runner);
    free(failed);
    srunner_free(runner);
    exit(EXIT_SUCCESS);
}

static void suite_begin(struct suite *suite)
{
    pid_t runner_pid = getpid();
    fflush(stdout);
    suite->begin_s = now_s();
    suite->out_fd = memfd_create(suite->name, MFD_CLOEXEC);
    suite->pid = fork();
    if (suite->out_fd < 0 || suite->pid < 0) {
        perror("runner");
        exit(EXIT_FAILURE);
    }
    if (suite->pid == 0) {
        /* If the runner ends in any way, its suites get SIGINT, as from Ctrl-C. Check passes it on
         * to the running test, and to its own process group, which is therefore not the
         * runner's. */
        setpgid(0, 0);
        prctl(PR_SET_PDEATHSIG, SIGINT);
        if (getppid() != runner_pid) {
            _exit(EXIT_FAILURE); /* the runner had already ended */
        }
        (void)dup2(suite->out_fd, STDOUT_FILENO);
        (void)dup2(suite->out_fd, STDERR_FILENO);
        suite_live(suite);
    }
}

/* Prints the suite's output without its summary: the runner's own one is for all. */
static void suite_print(const struct suite *suite)
{
    char *line = NULL;
    size_t cap = 0;
    FILE *out = fdopen(suite->out_fd, "r");
    rewind(out);
    while (getline(&line, &cap, out) > 0) {
        if (strstr(line, "%: Checks: ") == NULL) {
            fputs(line, stdout);
        }
    }
    free(line);
    (void)fclose(out);
}

static void suite_end(struct suite *suite, int status)
{
    suite->pid = 0;
    double took_s = now_s() - suite->begin_s;
    printf("%-18s %4d checks %6.1f s", suite->name, suite->tally->n_checks, took_s);
    if (status != 0) { /* whatever it counted */
        printf(", %s %d", WIFSIGNALED(status) ? "killed by signal" : "ended with status",
               WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
        suite->tally->n_checks++;
        suite->tally->n_errors++;
        snprintf(suite->tally->failure, sizeof(suite->tally->failure), "the suite's own process");
    }
    putchar('\n');
    suite_print(suite);
}

static void suites_await_one(void)
{
    int status;
    pid_t pid = wait(&status);
    for (size_t i = 0; i < N_SUITES; i++) {
        if (suites[i].pid == pid) {
            suite_end(&suites[i], status);
        }
    }
}

static void suites_run(bool is_alone, int n_jobs)
{
    int n_running = 0;
    for (size_t i = 0; i < N_SUITES; i++) {
        if (!suites[i].is_chosen || is_alone != (strcmp(suites[i].folder, "alone") == 0)) {
            continue;
        }
        if (n_running == n_jobs) {
            suites_await_one();
            n_running--;
        }
        suite_begin(&suites[i]);
        n_running++;
    }
    for (; n_running > 0; n_running--) {
        suites_await_one();
    }
}

static bool suite_has_failed(const struct suite *suite)
{
    return suite->tally->n_failures + suite->tally->n_errors > 0;
}

static void suites_run_again(void)
{
    int n_chosen = 0, n_failed = 0;
    for (size_t i = 0; i < N_SUITES; i++) {
        n_chosen += suites[i].is_chosen;
        n_failed += suite_has_failed(&suites[i]);
    }
    for (size_t i = 0; i < N_SUITES && n_chosen > 1 && n_failed <= AGAIN_MAX; i++) {
        if (suite_has_failed(&suites[i])) {
            memcpy(suites[i].first_failure, suites[i].tally->failure,
                   sizeof(suites[i].first_failure));
            *suites[i].tally = (struct tally){0};
            suite_begin(&suites[i]);
            suites_await_one();
        }
    }
}

/* The summary in the words of Check, for all suites. The failures are repeated before it, because
 * people read the end. */
static bool suites_sum_up(void)
{
    struct tally sum = {0};
    for (size_t i = 0; i < N_SUITES; i++) {
        if (suite_has_failed(&suites[i])) {
            printf("failed: %s: %s\n", suites[i].name, suites[i].tally->failure);
        } else if (suites[i].first_failure[0] != '\0') {
            printf("passed only alone: %s: %s\n", suites[i].name, suites[i].first_failure);
        }
        sum.n_checks += suites[i].tally->n_checks;
        sum.n_failures += suites[i].tally->n_failures;
        sum.n_errors += suites[i].tally->n_errors;
    }
    int n_passed = sum.n_checks - sum.n_failures - sum.n_errors;
    printf("%d%%: Checks: %d, Failures: %d, Errors: %d\n",
           sum.n_checks > 0 ? (int)(100L * n_passed / sum.n_checks) : 0, sum.n_checks,
           sum.n_failures, sum.n_errors);
    return sum.n_checks > 0 && n_passed == sum.n_checks;
}

static int jobs_wanted(void)
{
    const char *given = getenv("JOBS");
    int n_jobs = given != NULL ? atoi(given) : 0;
    return n_jobs > 0 ? n_jobs : JOBS_PER_CORE * (int)sysconf(_SC_NPROCESSORS_ONLN);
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
    /* In seconds. This only ends tests that hang: no other test takes so long, even on a slow
     * machine. */
    (void)setenv("CK_DEFAULT_TIMEOUT", "600", /* overwrite= */ 0);
    struct tally *tallies = mmap(NULL, N_SUITES * sizeof(*tallies), PROT_READ | PROT_WRITE,
                                 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (tallies == MAP_FAILED) {
        perror("runner");
        return EXIT_FAILURE;
    }
    for (size_t i = 0; i < N_SUITES; i++) {
        suites[i].tally = &tallies[i];
    }
    for (int i = 1; i < argc; i++) {
        if (suites_choose(argv[i]) == 0) {
            return complain_of(argv[i]);
        }
    }
    if (argc == 1) {
        (void)suites_choose(NULL);
    }

    /* As in the daemon: writing to a closed socket is an error, and does not end the process. */
    signal(SIGPIPE, SIG_IGN);
    signal(SIGINT, SIG_DFL); /* shells ignore it in programs that they start in the background */
    /* Lines are written at once, also into a file or pipe, so that a hang can be seen. */
    setvbuf(stdout, NULL, _IOLBF, 0);
    suites_run(false, jobs_wanted());
    suites_run(true, 1);
    suites_run_again();
    return suites_sum_up() ? EXIT_SUCCESS : EXIT_FAILURE;
}
