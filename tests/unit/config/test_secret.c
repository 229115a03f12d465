/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests password files: which are read, and which are refused.
 */

#include "daemon/config/secret.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_secret_suite(void);

#define REMEDY "; for a mounted secret, name a copy that `install -m 600` has made"

static char dir[32], path[64], link_path[64];

static void setup(void)
{
    strcpy(dir, "/tmp/rlockd-secret-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(path, sizeof(path), "%s/secret", dir);
    snprintf(link_path, sizeof(link_path), "%s/link", dir);
}

static void teardown(void)
{
    unlink(path);
    unlink(link_path);
    rmdir(dir);
}

static void write_secret(const char *bytes, size_t len, mode_t mode)
{
    unlink(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, bytes, len), (ssize_t)len);
    ck_assert_int_eq(fchmod(fd, mode), 0);
    close(fd);
}

static void read_ok(const char *name, const char *expected)
{
    char *secret = NULL;
    const char *fault = secret_read(name, &secret);
    ck_assert_msg(fault == NULL, "refused: %s", fault);
    ck_assert_str_eq(secret, expected);
    secret_free(secret);
}

static void read_bad(const char *name, const char *expected)
{
    char *secret = NULL;
    ck_assert_pstr_eq(secret_read(name, &secret), expected);
    ck_assert_ptr_null(secret);
}

static const struct {
    const char *file;
    const char *password; /* NULL: the file counts as empty */
} saved_files[] = {
    {"s3cret", "s3cret"},
    {"s3cret\n", "s3cret"},
    {"s3cret\r\n", "s3cret"},
    {"s3cret\r", "s3cret"},
    {"s3cret\n\n\n", "s3cret"},
    {"s3cret\n \t\n  ", "s3cret"},
    {"\ufeffs3cret\r\n", "s3cret"},
    {"\ufeffs3cret\r\n\r\n", "s3cret"},
    /* Redis allows any text as a password. */
    {" s3cret ", " s3cret "},
    {" s3cret\t\n\n", " s3cret\t"},
    {"\ns3\r\n\ncret\n\n", "\ns3\r\n\ncret"},
    {" \n", " "},
    {"\n\n", NULL},
    {"\ufeff\r\n", NULL},
};

START_TEST(line_ends_and_blank_lines_are_not_part_of_it)
{
    write_secret(saved_files[_i].file, strlen(saved_files[_i].file), 0400);
    if (saved_files[_i].password != NULL) {
        read_ok(path, saved_files[_i].password);
    } else {
        read_bad(path, "must name a file that is not empty");
    }
}
END_TEST

/* The reader must not take the beginning of a long file for all of it. */
START_TEST(text_after_many_blank_lines_is_not_dropped)
{
    char many[2 * SECRET_MAX];
    memset(many, '\n', sizeof(many));
    many[0] = many[sizeof(many) - 1] = 'x';
    write_secret(many, sizeof(many), 0600);
    read_bad(path, "must name a file with a password of 1 to 16384 bytes");
}
END_TEST

START_TEST(others_must_not_read_or_write_it)
{
    static const mode_t modes[] = {0604, 0602, 0601, 0620, 0644, 0666};
    write_secret("s3cret", 6, modes[_i]);
    read_bad(
        path,
        "must name a file that others cannot read and only its owner can write (chown the file "
        "to the daemon's user, and chmod 600)" REMEDY);
}
END_TEST

START_TEST(symlinks)
{
    write_secret("s3cret", 6, 0600);
    ck_assert_int_eq(symlink(path, link_path), 0);
    read_ok(link_path, "s3cret");
    skip_unless_root(); /* only root can make a file of another user */
    ck_assert_int_eq(lchown(link_path, 65534, 65534), 0);
    read_bad(link_path, "must not be a symlink that is owned by another user");
}
END_TEST

START_TEST(a_file_of_somebody_else)
{
    skip_unless_root();
    write_secret("s3cret", 6, 0600);
    ck_assert_int_eq(chown(path, 65534, 65534), 0);
    read_bad(path, "must name a file that is owned by root or by the daemon's user" REMEDY);
}
END_TEST

/* A file for the daemon's group is accepted with a warning, because clients are in that group. A
 * file for another group is accepted. */
START_TEST(the_group_of_the_clients)
{
    skip_unless_root();
    write_secret("s3cret", 6, 0640);
    ck_assert_int_eq(chmod(dir, 0711), 0);
    ck_assert(!secret_is_open_to_clients(path)); /* root's group has no clients */
    ck_assert_int_eq(chown(path, 0, OTHER_USER), 0);
    other_user_become(OTHER_USER);
    read_ok(path, "s3cret");
    ck_assert(secret_is_open_to_clients(path));
    other_user_return();
    ck_assert_int_eq(chown(path, OTHER_USER, THIRD_USER), 0);
    other_user_become(OTHER_USER);
    read_ok(path, "s3cret");
    ck_assert(!secret_is_open_to_clients(path));
    other_user_return();
}
END_TEST

START_TEST(no_regular_file)
{
    read_bad(path, "must name a file that exists");
    read_bad(dir, "must name a regular file");
    read_bad("/dev/zero", "must name a regular file");
    ck_assert_int_eq(mkfifo(link_path, 0600), 0);
    read_bad(link_path, "must name a regular file"); /* and the daemon does not wait for a writer */
}
END_TEST

START_TEST(the_content_must_be_a_password)
{
    static const char sentence[] = "must name a file with a password of 1 to 16384 bytes";
    char many[SECRET_MAX + 3];
    write_secret("", 0, 0600);
    read_bad(path, "must name a file that is not empty");
    write_secret("\n", 1, 0600);
    read_bad(path, "must name a file that is not empty");
    write_secret("a\0b", 3, 0600);
    read_bad(path,
             "must name a file without NUL bytes: save it as UTF-8, not as UTF-16 or Unicode");
    memset(many, 'x', sizeof(many));
    write_secret(many, SECRET_MAX + 1, 0600);
    read_bad(path, sentence);
    write_secret(many, SECRET_MAX + 3, 0600);
    read_bad(path, sentence);
    many[SECRET_MAX] = '\n';
    write_secret(many, SECRET_MAX + 1, 0600);
    many[SECRET_MAX] = '\0';
    read_ok(path, many);
}
END_TEST

Suite *test_secret_suite(void)
{
    Suite *suite = suite_create("secret");
    TCase *tcase = tcase_create("read");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, line_ends_and_blank_lines_are_not_part_of_it, 0,
                        sizeof(saved_files) / sizeof(saved_files[0]));
    tcase_add_test(tcase, text_after_many_blank_lines_is_not_dropped);
    tcase_add_loop_test(tcase, others_must_not_read_or_write_it, 0, 6);
    tcase_add_test(tcase, symlinks);
    tcase_add_test(tcase, a_file_of_somebody_else);
    tcase_add_test(tcase, the_group_of_the_clients);
    tcase_add_test(tcase, no_regular_file);
    tcase_add_test(tcase, the_content_must_be_a_password);
    suite_add_tcase(suite, tcase);
    return suite;
}
