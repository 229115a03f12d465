/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the clients in proto/examples/, which the README links: each takes a lock, works and gives
 * it back, and stops when the lock is lost. Clients whose language is not installed are skipped.
 * The one in C is built as a user would: against an installed librlock, with the flags of
 * pkg-config alone.
 */

#include "tests/lib/command.h"
#include "tests/lib/instrumented.h"
#include "tests/lib/other_user.h"
#include "tests/lib/scene.h"

#include <limits.h>
#include <stdio.h>

Suite *test_snippets_suite(void);

#define SNIPPETS "proto/examples/client."

/* Runs a line of shell, which must succeed. */
static void snippet_shell(const char *line)
{
    const char *argv[] = {"sh", "-euc", line, NULL};
    struct command *command = command_start(argv);
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    int status = command_wait(command);
    ck_assert_msg(status == 0, "%s: status %d: %s", line, status, said);
    free(said);
}

/* Puts rlock into PATH, as if it were installed. */
static void snippet_find_rlock(void)
{
    char directory[PATH_MAX], path[2 * PATH_MAX];
    ck_assert_ptr_nonnull(realpath(rlock_program(), directory));
    *strrchr(directory, '/') = '\0';
    (void)snprintf(path, sizeof(path), "%s:%s", directory, getenv("PATH"));
    setenv("PATH", path, 1);
}

/* Starts a client; it has the lock when this returns. */
static struct command *snippet_start(const char *const *argv)
{
    struct command *command;
    char locked[64];
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    command = command_start(argv);
    command_expect(command, "locked ");
    json_t *key = client_call(scene_client(), "inspect", "{'key':'k'}");
    (void)snprintf(locked, sizeof(locked), "%lld\n", (long long)member_int(key, "fence"));
    command_expect(command, locked);
    return command;
}

static void snippet_expect_both_ends(const char *const *argv)
{
    struct command *command = snippet_start(argv);
    command_expect(command, "done");
    ck_assert_int_eq(command_wait(command), 0);
    ck_assert(!probe_has(scene.probe, "k"));

    command = snippet_start(argv);
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    command_expect(command, "lost");
    ck_assert_int_eq(command_wait(command), 1);

    command = snippet_start(argv);
    rlockd_signal(scene.rlockd, SIGKILL);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 128 + SIGKILL);
    command_expect(command, "lost");
    ck_assert_int_eq(command_wait(command), 1);
}

/* Node.js searches for modules beside the program. */
#define SNIPPET_IN_NODE                                                                    \
    "mkdir -p $PROGRAM/node_modules; ln -sfn $PWD/proto/node $PROGRAM/node_modules/rlock;" \
    "cp " SNIPPETS "mjs $PROGRAM; exec node $PROGRAM/client.mjs \"$0\""

/* tests/go/ says where the module is. */
#define SNIPPET_IN_GO "cd tests/go; GOCACHE=$PROGRAM.cache go run ../../" SNIPPETS "go \"$0\""

/* The include path has the package under the name that `make install` gives it. */
#define SNIPPET_IN_PHP                                              \
    "mkdir -p $PROGRAM; ln -sfn $PWD/proto/php/src $PROGRAM/Rlock;" \
    "exec php -n -d include_path=$PROGRAM " SNIPPETS "php \"$0\""

static const struct snippet_row {
    const char *program;
    const char *argv[5];
} snippet_rows[] = {
    {"bash", {"bash", SNIPPETS "bash", "k"}},
    {"python3", {"python3", "-B", SNIPPETS "py", "k"}},
    {"python3", {"python3", "-B", "proto/examples/bare_client.py", "k"}},
    {"node", {"sh", "-ec", SNIPPET_IN_NODE, "k"}},
    {"go", {"sh", "-ec", SNIPPET_IN_GO, "k"}},
    {"php", {"sh", "-ec", SNIPPET_IN_PHP, "k"}},
};

START_TEST(test_in_other_languages)
{
    char program[SCRATCH_PATH_CAP];
    setenv("PROGRAM", scratch_path(program, "program"), 1);
    setenv("PYTHONPATH", "proto/python", 1);
    snippet_find_rlock();
    if (command_is_there(snippet_rows[_i].program)) {
        snippet_expect_both_ends(snippet_rows[_i].argv);
    }
}
END_TEST

/* Installs the programs that were built into the directory of the test. */
static void snippet_install(void)
{
    char dir[SCRATCH_PATH_CAP];
    setenv("INSTALLED", scratch_path(dir, "installed"), 1);
    setenv("PKG_CONFIG_SYSROOT_DIR", dir, 1);
    setenv("RLOCK_BUILD", getenv("RLOCK_BUILD") != NULL ? getenv("RLOCK_BUILD") : "build", 1);
    snippet_shell("make -o all install BUILD=$RLOCK_BUILD DESTDIR=$INSTALLED PREFIX=/usr");
    snippet_shell("test -e $INSTALLED/usr/share/man/man3/librlock.3");
    snippet_shell("test -e $INSTALLED/usr/share/man/man7/rlock-protocol.7");
    /* All files that the manual pages name exist: the pages are written for /usr/local. */
    snippet_shell("cd $INSTALLED; for path in $(grep -rhoE '/usr/[a-z/]*share/[a-z./]+[a-z]' "
                  "usr/share/man); do test -e .$path; done");
    snippet_shell(
        "grep -rqF \"__version__ = \\\"$(make -s version)\\\"\" $INSTALLED/usr/lib/python*");
    snippet_shell("grep -rqF \"\\\"$(make -s version)\\\"\" $INSTALLED/usr/share/nodejs");
    snippet_shell("diff -r proto/php/src $INSTALLED/usr/share/php/Rlock");
}

/* After `sudo make install`, the user cannot write to the files that it has generated. */
START_TEST(test_install_after_root)
{
    snippet_install();
    snippet_shell("cd $RLOCK_BUILD; chmod a-w man/* gen/unit gen/rlock.pc");
    snippet_shell("test $(id -u) != 0 || set setpriv --bounding-set=-dac_override; "
                  "\"$@\" make -o all install BUILD=$RLOCK_BUILD DESTDIR=$INSTALLED PREFIX=/usr");
}
END_TEST

#define SNIPPET_PKG_CONFIG "PKG_CONFIG_LIBDIR=$INSTALLED/usr/lib/pkgconfig pkg-config"

START_TEST(test_with_the_library)
{
    char program[SCRATCH_PATH_CAP], library[SCRATCH_PATH_CAP + 16];
    const char *run[] = {program, "k", NULL};
    if (IS_INSTRUMENTED) {
        fprintf(
            stderr,
            "snippets: a library with sanitizers needs a program with them, so none was built\n");
        return;
    }
    snippet_install();
    setenv("PROGRAM", scratch_path(program, "client"), 1);
    snippet_shell("cc -o $PROGRAM " SNIPPETS "c $(" SNIPPET_PKG_CONFIG " --cflags --libs rlock)");
    snippet_shell("cc -static -o $PROGRAM.static " SNIPPETS "c $(" SNIPPET_PKG_CONFIG
                  " --static --cflags --libs rlock)");
    snippet_shell(
        "test -z \"$(nm -D --defined-only $INSTALLED/usr/lib/librlock.so | grep -v -i rlock_)\"");
    snippet_shell(
        "test -z \"$(nm -g --defined-only $INSTALLED/usr/lib/librlock.a | grep ' [A-TV-Z] ' | "
        "grep -v rlock_)\"");
    /* The program needs this version of the interface, so a later librlock with another one can be
     * installed beside it. */
    snippet_shell("readelf -dW $PROGRAM | grep -q 'NEEDED.*\\[librlock\\.so\\.0\\]'");
    snippet_shell("nm -D $PROGRAM | grep -q 'U rlock_open@RLOCK_0$'");
    (void)snprintf(library, sizeof(library), "%s/usr/lib", getenv("INSTALLED"));
    setenv("LD_LIBRARY_PATH", library, 1);
    snippet_expect_both_ends(run);

    snippet_shell("make uninstall BUILD=$RLOCK_BUILD DESTDIR=$INSTALLED PREFIX=/usr");
    snippet_shell("test -z \"$(find $INSTALLED/usr -type f -o -type l)\"");
}
END_TEST

/* The library in the build directory, as pkg-config describes it there. */
static void snippet_use_build(const char *program)
{
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    setenv("RLOCK_BUILD", getenv("RLOCK_BUILD") != NULL ? getenv("RLOCK_BUILD") : "build", 1);
    setenv("PKG_CONFIG_PATH", getenv("RLOCK_BUILD"), 1);
    setenv("LD_LIBRARY_PATH", getenv("RLOCK_BUILD"), 1);
    setenv("PROGRAM", program, 1);
}

/* A statically linked program, which includes the libraries that librlock needs. */
START_TEST(test_static)
{
    char program[SCRATCH_PATH_CAP];
    const char *run[] = {program, "k", NULL};
    if (IS_INSTRUMENTED) {
        return;
    }
    snippet_use_build(scratch_path(program, "static"));
    snippet_shell("cc -static -o $PROGRAM " SNIPPETS
                  "c $(pkg-config --static --cflags --libs rlock)");
    snippet_shell("! readelf -dW $PROGRAM | grep NEEDED");
    struct command *command = snippet_start(run);
    command_expect(command, "done");
    ck_assert_int_eq(command_wait(command), 0);
}
END_TEST

/* The library must report any lack of memory. */
START_TEST(test_no_memory)
{
    char program[SCRATCH_PATH_CAP];
    if (IS_INSTRUMENTED) {
        return; /* a sanitizer has a malloc() of its own */
    }
    snippet_use_build(scratch_path(program, "no_memory"));
    snippet_shell("cc -o $PROGRAM tests/programs/client_no_memory.c "
                  "$(pkg-config --cflags rlock) $RLOCK_BUILD/librlock.a -ljansson");
    snippet_shell("$PROGRAM");
    AWAIT(scene_stat("leases_held") == 0 && !probe_has(scene.probe, "k") &&
          !probe_has(scene.probe, "m"));
}
END_TEST

/* A program that runs with more rights than its user has must not let that user choose its daemon.
 * This one acts as another user than the one who has started it. */
START_TEST(test_path_in_a_setuid_program)
{
    char program[SCRATCH_PATH_CAP];
    const char *run[] = {program, NULL};
    if (IS_INSTRUMENTED) {
        return;
    }
    snippet_use_build(scratch_path(program, "socket_path"));
    snippet_shell("cc -o $PROGRAM tests/programs/client_socket_path.c "
                  "$(pkg-config --cflags rlock) $RLOCK_BUILD/librlock.a -ljansson");
    struct command *command = command_start(run);
    ck_assert_str_eq(command_line(command), scene.rlockd->socket_path);
    ck_assert_int_eq(command_wait(command), 0);
    other_user_let_in(scene.rlockd->socket_path);
    other_user_become(OTHER_USER);
    command = command_start(run);
    other_user_return();
    ck_assert_str_eq(command_line(command), "/run/rlockd/rlockd.sock");
    ck_assert_int_eq(command_wait(command), 0);
}
END_TEST

START_TEST(test_in_cxx)
{
    char program[SCRATCH_PATH_CAP];
    const char *run[] = {program, "k", NULL};
    struct command *command;
    if (IS_INSTRUMENTED || !command_is_there("g++")) {
        return;
    }
    snippet_use_build(scratch_path(program, "cxx"));
    snippet_shell("g++ -std=c++11 -Wall -Wextra -Wshadow -pedantic -Werror -o $PROGRAM "
                  "tests/programs/client_cxx.cc "
                  "$(pkg-config --cflags --libs rlock)");
    command = command_start(run);
    command_expect(command, "locked ");
    command_expect(command, "done");
    ck_assert_int_eq(command_wait(command), 0);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_header_is_strict_c)
{
    snippet_shell("cc -std=c99 -fsyntax-only -Wall -Wextra -pedantic -Werror -x c proto/rlock.h");
}
END_TEST

Suite *test_snippets_suite(void)
{
    Suite *suite = suite_create("snippets");
    TCase *tcase = scene_case(suite, "snippets", scene_open_without_sessions);
    tcase_add_loop_test(tcase, test_in_other_languages, 0,
                        sizeof(snippet_rows) / sizeof(snippet_rows[0]));
    tcase_add_test(tcase, test_with_the_library);
    tcase_add_test(tcase, test_install_after_root);
    tcase_add_test(tcase, test_static);
    tcase_add_test(tcase, test_no_memory);
    if (other_user_is_possible("a program that acts as another user")) {
        tcase_add_test(tcase, test_path_in_a_setuid_program);
    }
    tcase_add_test(tcase, test_in_cxx);
    tcase_add_test(tcase, test_header_is_strict_c);
    return suite;
}
