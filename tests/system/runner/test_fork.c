/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the two rules in scratch.h that keep a test's child from waiting for a lock of another
 * thread.
 */

#include "tests/lib/await.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_fork_suite(void);

/* NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the sanitizer's name */
int __sanitizer_install_malloc_and_free_hooks(void (*on_malloc)(const volatile void *, size_t),
                                              void (*on_free)(const volatile void *))
    __attribute__((weak));

static atomic_bool has_started;

static void *start_slowly(void *ctx)
{
    for (int64_t end_ms = await_now_ms() + 50; await_now_ms() < end_ms;) {
    }
    has_started = true;
    return ctx;
}

START_TEST(test_a_fork_waits_for_a_thread_that_starts)
{
    pthread_t thread;
    int status;
    ck_assert_int_eq(pthread_create(&thread, NULL, start_slowly, NULL), 0);
    ck_assert_int_eq(pthread_detach(thread), 0);
    pid_t child = scratch_fork();
    if (child == 0) {
        _exit(has_started ? 0 : 1);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
}
END_TEST

static pid_t test_pid;

static void end_child_on_free(const volatile void *memory)
{
    (void)memory;
    if (getpid() != test_pid) {
        _exit(99);
    }
}

static void end_child_on_malloc(const volatile void *memory, size_t size)
{
    (void)size;
    end_child_on_free(memory);
}

START_TEST(test_a_child_allocates_nothing_before_exec)
{
    static const char *const argv[] = {"true", NULL};
    if (__sanitizer_install_malloc_and_free_hooks == NULL) {
        /* Without a sanitizer, fork() resets the allocator's locks. */
        skip_for_lack_of("a build with a sanitizer");
    }
    (void)scratch_dir();
    test_pid = getpid();
    ck_assert(__sanitizer_install_malloc_and_free_hooks(end_child_on_malloc, end_child_on_free));
    scene_open_default();
    ck_assert_int_eq(command_wait(command_start(argv)), 0);
    ck_assert_int_eq(command_wait(command_start_on_terminal(argv)), 0);
    scene_close();
}
END_TEST

Suite *test_fork_suite(void)
{
    Suite *suite = suite_create("fork");
    TCase *tcase = tcase_create("fork");
    tcase_add_test(tcase, test_a_fork_waits_for_a_thread_that_starts);
    tcase_add_test(tcase, test_a_child_allocates_nothing_before_exec);
    suite_add_tcase(suite, tcase);
    return suite;
}
