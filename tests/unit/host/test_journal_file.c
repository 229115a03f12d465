/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the journal's file: a record is found again complete and correct, or not at all, whatever
 * has happened to the file.
 */

#include "daemon/base/table.h"
#include "daemon/survive/journal_file.h"
#include "daemon/survive/journal_head.h"
#include "daemon/survive/journal_space.h"
#include "daemon/survive/journal_v1.h"
#include "tests/lib/scratch.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_journal_file_suite(void);

#define INSTANCE "01234567-89ab-cdef-0123-456789abcdef"
#define OTHER_INSTANCE "76543210-89ab-cdef-0123-456789abcdef"

/* The file begins with its type, the version, the boot id of the host, and the instance. */
enum { VERSION_AT = 8, BOOT_AT = 16, IDENTITY_LEN = 96, HEAD_LEN = 128, PAGE_LEN = 4096 };

enum { NAMES = 12, MANY = 300, FLIPS = 500, CUT_STEP = 1021, KILLS = 100 };
enum { RECORD_MAX = 10000 };
enum { USED_LEN = 8 * PAGE_LEN }; /* put_all() writes to no later byte */

static char path[SCRATCH_PATH_CAP];
static struct journal_file *file;
static char instance[JOURNAL_HEAD_INSTANCE_CAP], error[JOURNAL_FILE_ERROR_CAP];

static void open_file(void)
{
    strcpy(instance, OTHER_INSTANCE);
    ck_assert_msg(journal_file_open(&file, path, -1, instance, error) == 0, "%s", error);
}

static void reopen(void)
{
    file = journal_file_close(file);
    open_file();
}

static void begin(void)
{
    (void)scratch_path(path, "journal");
    strcpy(instance, INSTANCE);
    ck_assert_int_eq(journal_file_open(&file, path, -1, instance, error), 0);
    ck_assert_str_eq(instance, INSTANCE);
}

static void end(void)
{
    file = journal_file_close(file);
}

/* --- records with content that can be checked: a number, and so many letters as it says ------- */

static int versions[MANY]; /* the number of the record there; 0: none */
static int n_found;

static size_t record_print(int number, int version, char ret[RECORD_MAX])
{
    int len = snprintf(ret, RECORD_MAX, "%d %d ", number, version);
    size_t n_letters = ((size_t)number * 331 + (size_t)version * 97) % 9900;
    memset(ret + len, 'a' + (number + version) % 26, n_letters);
    return (size_t)len + n_letters;
}

static int try_put(int number, int version)
{
    char record[RECORD_MAX];
    size_t len = record_print(number, version, record);
    int r = journal_file_put(file, (uint64_t)number + 1, record, len);
    versions[number] = r == 0 ? version : 0;
    return r;
}

static void put(int number, int version)
{
    ck_assert_int_eq(try_put(number, version), 0);
    (void)journal_file_commit(file);
}

static void drop(int number)
{
    journal_file_drop(file, (uint64_t)number + 1);
    (void)journal_file_commit(file);
    versions[number] = 0;
}

static void look_at(void *ctx, uint64_t id, const char *bytes, size_t len)
{
    char expected[RECORD_MAX];
    uint64_t *last_id = ctx;
    int number = (int)id - 1;
    ck_assert(id > *last_id && number < MANY && versions[number] != 0);
    ck_assert_uint_eq(len, record_print(number, versions[number], expected));
    ck_assert(memcmp(bytes, expected, len) == 0);
    *last_id = id;
    n_found++;
}

static size_t file_len(void)
{
    struct stat st;
    ck_assert_int_eq(stat(path, &st), 0);
    return (size_t)st.st_size;
}

static void compact(void)
{
    while (journal_file_compact(file)) {
    }
}

/* The number of records; each must be correct and occur once. */
static int find(void)
{
    uint64_t last_id = 0;
    n_found = 0;
    journal_file_each(file, look_at, &last_id);
    return n_found;
}

static void put_all(void)
{
    for (int i = 0; i < NAMES; i++) {
        put(i, 1);
        put(i, 2);
    }
}

START_TEST(records_are_found_again)
{
    ck_assert_int_eq(find(), 0);
    put_all();
    ck_assert_int_eq(find(), NAMES);
    drop(3);
    drop(3);
    drop(NAMES);
    ck_assert_int_eq(find(), NAMES - 1);
    reopen();
    ck_assert_str_eq(instance, INSTANCE); /* the instance of the run that began the file */
    ck_assert_int_eq(find(), NAMES - 1);
    put(3, 7);
    put(4, 7);
    reopen();
    ck_assert_int_eq(find(), NAMES);
}
END_TEST

START_TEST(it_grows_and_shrinks)
{
    ck_assert_uint_eq(file_len(), JOURNAL_SPACE_START_LEN);
    for (int i = 0; i < MANY; i++) {
        put(i, i + 1);
    }
    size_t full_len = file_len();
    ck_assert_uint_gt(full_len, 2 * JOURNAL_SPACE_START_LEN);
    reopen();
    ck_assert_int_eq(find(), MANY);

    /* The records that stay are spread over the whole file. */
    for (int i = 0; i < MANY; i++) {
        if (i % 10 != 9) {
            drop(i);
        }
        (void)journal_file_compact(file);
    }
    compact();
    ck_assert_uint_eq(file_len(), JOURNAL_SPACE_START_LEN);
    ck_assert_int_eq(find(), MANY / 10);
    reopen();
    ck_assert_int_eq(find(), MANY / 10);
}
END_TEST

START_TEST(records_of_every_short_length)
{
    char record[MANY] = "";
    for (size_t len = 0; len < MANY; len++) {
        ck_assert_int_eq(journal_file_put(file, len + 1, record, len), 0);
    }
    (void)journal_file_commit(file);
    reopen();
    ck_assert_uint_eq(journal_file_n_records(file), MANY);
}
END_TEST

START_TEST(the_same_bytes_are_no_change)
{
    put(0, 1);
    ck_assert_int_eq(try_put(0, 1), 0);
    ck_assert(!journal_file_commit(file));
    ck_assert_int_eq(try_put(0, 2), 0);
    ck_assert(journal_file_commit(file));
}
END_TEST

/* --- the end of the process ------------------------------------------------------------------- */

START_TEST(changes_without_a_commit_are_undone)
{
    put_all();
    ck_assert_int_eq(try_put(0, 3), 0);
    ck_assert_int_eq(try_put(NAMES, 1), 0);
    journal_file_drop(file, 2);
    versions[0] = 2;
    versions[NAMES] = 0;
    reopen();
    ck_assert_int_eq(find(), NAMES);
    put(5, 3); /* this commit has the number that the undone one would have had */
    reopen();
    ck_assert_int_eq(find(), NAMES);
}
END_TEST

/* In the commit of a version, the records below this number exist. The file grows and shrinks. */
static int count_in_version(int version)
{
    return version % 4 == 0 ? MANY / 2 : NAMES;
}

/* Gives all records the next version, one commit after the other, until it is killed. */
static _Noreturn void write_for_ever(int version, int ready_fd)
{
    open_file();
    for (bool is_first = true;; is_first = false) {
        version++;
        for (int i = MANY - 1; i >= 0; i--) {
            if (i >= count_in_version(version)) {
                journal_file_drop(file, (uint64_t)i + 1);
            } else if (try_put(i, version) != 0) {
                _exit(1);
            }
        }
        (void)journal_file_commit(file);
        compact();
        if (is_first) {
            close(ready_fd);
        }
    }
}

static void read_version(void *version, uint64_t id, const char *bytes, size_t len)
{
    char text[32] = "";
    memcpy(text, bytes, len < sizeof(text) ? len : sizeof(text) - 1);
    if (id == 1) {
        ck_assert_int_eq(sscanf(text, "0 %d ", (int *)version), 1);
    }
}

START_TEST(a_killed_writer_leaves_a_whole_commit)
{
    unsigned seed = 1;
    int version = 0;
    for (int round = 0; round < KILLS; round++) {
        int ready[2], status;
        end();
        ck_assert_int_eq(pipe(ready), 0);
        pid_t pid = scratch_fork();
        if (pid == 0) {
            write_for_ever(version, ready[1]);
        }
        close(ready[1]);
        ck_assert_int_eq(read(ready[0], &status, 1), 0);
        close(ready[0]);
        usleep((useconds_t)(rand_r(&seed) % 2000)); /* at a different moment each time */
        ck_assert_int_eq(kill(pid, SIGKILL), 0);
        ck_assert_int_eq(waitpid(pid, &status, 0), pid);
        ck_assert(WIFSIGNALED(status));

        open_file();
        journal_file_each(file, read_version, &version);
        for (int i = 0; i < MANY; i++) {
            versions[i] = i < count_in_version(version) ? version : 0;
        }
        ck_assert_int_eq(find(), count_in_version(version));
    }
}
END_TEST

/* --- a full disk ------------------------------------------------------------------------------ */

static void limit_file_len(rlim_t len)
{
    struct rlimit limit;
    (void)signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = len < limit.rlim_max ? len : limit.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

START_TEST(a_full_file_keeps_its_records)
{
    int n_put = 0;
    limit_file_len(JOURNAL_SPACE_START_LEN);
    while (try_put(n_put, 1) == 0) {
        n_put++;
    }
    ck_assert_int_eq(try_put(n_put, 1), -EFBIG);
    for (int i = 0; i < n_put; i++) { /* each becomes a little longer, all in one commit */
        ck_assert_int_eq(try_put(i, 2), 0);
    }
    (void)journal_file_commit(file);
    reopen();
    ck_assert_int_eq(find(), n_put);
    limit_file_len(RLIM_INFINITY);
    put(n_put, 1);
    ck_assert_int_eq(find(), n_put + 1);
}
END_TEST

/* The old record is outdated, so it must not be found. */
START_TEST(a_record_without_room_leaves_none)
{
    char *record = calloc(1, JOURNAL_SPACE_START_LEN);
    put(0, 1);
    limit_file_len(JOURNAL_SPACE_START_LEN);
    ck_assert_int_eq(journal_file_put(file, 1, record, JOURNAL_SPACE_START_LEN), -EFBIG);
    free(record);
    ck_assert_uint_eq(journal_file_n_records(file), 0);
    reopen();
    ck_assert_int_eq(find(), 0);
}
END_TEST

/* --- damage ----------------------------------------------------------------------------------- */

struct bytes {
    char *at;
    size_t len;
};

static struct bytes read_file(void)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_eq(fstat(fd, &st), 0);
    struct bytes bytes = {.at = malloc((size_t)st.st_size), .len = (size_t)st.st_size};
    ck_assert_int_eq(read(fd, bytes.at, bytes.len), st.st_size);
    close(fd);
    return bytes;
}

static void write_file(struct bytes bytes)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ck_assert_int_eq(write(fd, bytes.at, bytes.len), (ssize_t)bytes.len);
    close(fd);
}

START_TEST(a_file_cut_off)
{
    put_all();
    end();
    struct bytes whole = read_file();
    int n_before = 0;
    for (size_t len = 0; len < USED_LEN; len += CUT_STEP) {
        write_file((struct bytes){.at = whole.at, .len = len});
        open_file();
        int n = find();
        ck_assert_int_ge(n, n_before); /* a longer part has no less */
        n_before = n;
        put(0, 2); /* and it can be written to */
        end();
    }
    write_file(whole);
    open_file();
    ck_assert_int_eq(find(), NAMES);
    free(whole.at);
}
END_TEST

START_TEST(bytes_that_are_wrong)
{
    unsigned seed = 1;
    int n_reported = 0;
    put_all();
    end();
    struct bytes whole = read_file();
    for (int i = 0; i < FLIPS; i++) {
        /* one change in ten is in the head */
        size_t at = i % 10 == 0 ? (size_t)rand_r(&seed) % IDENTITY_LEN
                                : HEAD_LEN + (size_t)rand_r(&seed) % USED_LEN;
        char was = whole.at[at];
        whole.at[at] = (char)(was ^ (1 + rand_r(&seed) % 255));
        write_file((struct bytes){.at = whole.at, .len = HEAD_LEN + USED_LEN});
        whole.at[at] = was;
        open_file();
        int n = find();
        if (i % 10 == 0) {
            ck_assert_int_eq(n, 0);
            ck_assert_str_eq(instance, OTHER_INSTANCE);
        } else {
            ck_assert_int_ge(n, NAMES - 1);
            n_reported += n < NAMES && journal_file_n_damaged(file) > 0;
        }
        end();
    }
    ck_assert_int_gt(n_reported, FLIPS / 2);
    free(whole.at);
    open_file();
}
END_TEST

/* Another version has other records, and after a restart of the host no instant is valid. */
START_TEST(of_another_version_or_boot)
{
    static const size_t places[] = {0, VERSION_AT, BOOT_AT, BOOT_AT + 30};
    put_all();
    end();
    struct bytes bytes = read_file();
    bytes.at[places[_i]]++;
    write_file(bytes);
    free(bytes.at);
    open_file();
    ck_assert_str_eq(instance, OTHER_INSTANCE);
    ck_assert_int_eq(find(), 0);
    put(1, 1);
    reopen();
    ck_assert_int_eq(find(), 1);
}
END_TEST

/* --- version 1 -------------------------------------------------------------------------------- */

static void v1_put(char *page, uint64_t seq, const char *name, const char *record)
{
    uint32_t lens[2] = {(uint32_t)strlen(name), (uint32_t)strlen(record)};
    memcpy(page + 8, &seq, sizeof(seq));
    memcpy(page + 16, lens, sizeof(lens));
    strcpy(stpcpy(page + 24, name), record);
    uint64_t sum = XXH3_64bits_withSeed(page + 8, 16 + lens[0] + lens[1], JOURNAL_HEAD_SEED) | 1;
    memcpy(page, &sum, sizeof(sum));
}

/* Writes a file of version 1 with two valid records, two outdated ones and a damaged one. */
static void v1_write(void)
{
    end();
    struct bytes bytes = read_file();
    struct journal_head *head = (void *)bytes.at;
    head->version = 1;
    head->sum = 0;
    head->v1_sum =
        XXH3_64bits_withSeed(head, offsetof(struct journal_head, v1_sum), JOURNAL_HEAD_SEED);
    v1_put(bytes.at + 1 * PAGE_LEN, 1, "a", "old,");
    v1_put(bytes.at + 2 * PAGE_LEN, 2, "a", "A,");
    v1_put(bytes.at + 3 * PAGE_LEN, 4, "b", "B,");
    v1_put(bytes.at + 4 * PAGE_LEN, 3, "b", "old,");
    v1_put(bytes.at + 5 * PAGE_LEN, 5, "c", "damaged,");
    bytes.at[5 * PAGE_LEN + 26]++;
    bytes.len = 65 * PAGE_LEN;
    write_file(bytes);
    free(bytes.at);
}

static void v1_take(void *text, struct record_input *in)
{
    strncat(text, in->at, (size_t)(in->end - in->at));
}

static void v1_expect(void)
{
    char text[64] = "";
    size_t len;
    const char *v1 = journal_file_v1(file, &len);
    ck_assert_ptr_nonnull(v1);
    journal_v1_each(v1, len, v1_take, text);
    ck_assert_str_eq(text, "A,B,");
    ck_assert_str_eq(instance, INSTANCE);
}

START_TEST(version_1_stays_until_the_first_commit)
{
    size_t len;
    v1_write();
    open_file();
    v1_expect();
    ck_assert_int_eq(try_put(0, 1), 0);
    reopen();
    v1_expect();
    put(1, 1);
    compact();
    ck_assert_uint_eq(file_len(), JOURNAL_SPACE_START_LEN);
    reopen();
    ck_assert_ptr_null(journal_file_v1(file, &len));
    ck_assert_str_eq(instance, INSTANCE);
    ck_assert_int_eq(find(), 1);
}
END_TEST

START_TEST(version_1_is_converted_on_a_full_disk)
{
    v1_write();
    limit_file_len(file_len());
    open_file();
    v1_expect();
    put_all();
    reopen();
    ck_assert_int_eq(find(), NAMES);
}
END_TEST

/* --- files that cannot be used ---------------------------------------------------------------- */

static void expect_refusal(const char *at, int r, const char *words)
{
    struct journal_file *second = NULL;
    char text[SCRATCH_PATH_CAP + 64];
    strcpy(instance, INSTANCE);
    ck_assert_int_eq(journal_file_open(&second, at, -1, instance, error), r);
    (void)snprintf(text, sizeof(text), "%s: %s", at, words);
    ck_assert_str_eq(error, text);
    ck_assert_str_eq(instance, INSTANCE);
}

START_TEST(another_process_has_it)
{
    put_all();
    expect_refusal(path, JOURNAL_FILE_E_TAKEN, "another rlockd has it open");
    ck_assert_int_eq(find(), NAMES);
    reopen();
    ck_assert_int_eq(find(), NAMES);
}
END_TEST

START_TEST(it_cannot_be_written)
{
    char link[SCRATCH_PATH_CAP], below[SCRATCH_PATH_CAP + 16];
    expect_refusal(scratch_dir(), -EISDIR, strerror(EISDIR));
    (void)snprintf(below, sizeof(below), "%s/none/x", scratch_dir());
    expect_refusal(below, -ENOENT, strerror(ENOENT));
    (void)snprintf(below, sizeof(below), "%s/x", path);
    expect_refusal(below, -ENOTDIR, strerror(ENOTDIR));
    /* another user may have made the link, to have another file overwritten */
    ck_assert_int_eq(symlink(path, scratch_path(link, "link")), 0);
    expect_refusal(link, -ELOOP, strerror(ELOOP));
    expect_refusal("/dev/null", -ENODEV, strerror(ENODEV));
}
END_TEST

Suite *test_journal_file_suite(void)
{
    Suite *suite = suite_create("journal_file");
    TCase *tcase = tcase_create("journal_file");
    tcase_add_checked_fixture(tcase, begin, end);
    tcase_add_test(tcase, records_are_found_again);
    tcase_add_test(tcase, it_grows_and_shrinks);
    tcase_add_test(tcase, records_of_every_short_length);
    tcase_add_test(tcase, the_same_bytes_are_no_change);
    tcase_add_test(tcase, changes_without_a_commit_are_undone);
    tcase_add_test(tcase, a_killed_writer_leaves_a_whole_commit);
    tcase_add_test(tcase, a_full_file_keeps_its_records);
    tcase_add_test(tcase, a_record_without_room_leaves_none);
    tcase_add_test(tcase, a_file_cut_off);
    tcase_add_test(tcase, bytes_that_are_wrong);
    tcase_add_loop_test(tcase, of_another_version_or_boot, 0, 4);
    tcase_add_test(tcase, version_1_stays_until_the_first_commit);
    tcase_add_test(tcase, version_1_is_converted_on_a_full_disk);
    tcase_add_test(tcase, another_process_has_it);
    tcase_add_test(tcase, it_cannot_be_written);
    suite_add_tcase(suite, tcase);
    return suite;
}
