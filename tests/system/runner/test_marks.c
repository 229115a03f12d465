/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Tests the rule of marks.c that lets a test change its environment beside a fake server. */

#include <check.h>
#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

Suite *test_marks_suite(void);

static void *assert_without_environment(void *unreadable)
{
    char **kept = environ;
    environ = unreadable;
    ck_assert_ptr_nonnull(kept);
    environ = kept;
    return NULL;
}

START_TEST(test_a_passed_assertion_of_a_thread_reads_no_environment)
{
    pthread_t thread;
    void *unreadable = mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ck_assert_ptr_ne(unreadable, MAP_FAILED);
    /* No assertion of this thread may come between the two calls. */
    int error = pthread_create(&thread, NULL, assert_without_environment, unreadable);
    if (error == 0) {
        error = pthread_join(thread, NULL);
    }
    ck_assert_int_eq(error, 0);
    ck_assert_int_eq(munmap(unreadable, 1), 0);
}
END_TEST

Suite *test_marks_suite(void)
{
    Suite *suite = suite_create("marks");
    TCase *tcase = tcase_create("marks");
    tcase_add_test(tcase, test_a_passed_assertion_of_a_thread_reads_no_environment);
    suite_add_tcase(suite, tcase);
    return suite;
}
