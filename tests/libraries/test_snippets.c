/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the clients in proto/examples/, which the README links: each takes a lock, works and gives
 * it back, and stops when the lock is lost. Clients whose language is not installed are skipped.
 * The one in C is built as a user would: against an installed librlock, with the flags of
 * pkg-config alone.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"

#include <limits.h>
#include <stdio.h>

Suite *test_snippets_suite(void);

#define SNIPPETS "$EXAMPLES/client."

/* A lock ends with its connection, and never expires during a test. */
static void snippet_open(void)
{
    char program[SCRATCH_PATH_CAP], path[PATH_MAX];
    job_set_noon();
    scene_open("[session]\ngrace_max = 0\n[lease]\nttl = 1h\n");
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    setenv("RLOCK_BUILD", "build", 0);
    setenv("PROGRAM", scratch_path(program, "program"), 1);
    ck_assert_ptr_nonnull(realpath("proto/examples", path));
    setenv("EXAMPLES", path, 1);
}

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

static struct command *snippet_start(const char *script)
{
    struct command *command = command_start((const char *[]){"sh", "-euc", script, NULL});
    command->silence_ms_max = 5 * AWAIT_MS_MAX; /* it might have to be compiled */
    command_expect(command, "locked ");
    command->silence_ms_max = AWAIT_MS_MAX;
    return command;
}

static void snippet_expect_done(const char *script)
{
    struct command *command = snippet_start(script);
    command_expect(command, "done");
    ck_assert_int_eq(command_wait(command), 0);
    AWAIT(!probe_has(scene.probe, "k"));
}

/* Switches to copies of the examples whose work takes 1,000 seconds instead of one. */
static void snippet_prolong_work(void)
{
    char copies[SCRATCH_PATH_CAP];
    setenv("EXAMPLES", scratch_path(copies, "examples"), 1);
    snippet_shell(
        "mkdir $EXAMPLES; cd proto/examples; for file in *client.*; do "
        "sed -E 's/(1[.][.]|step < |range[(]|setTimeout[(])10/&000/; "
        "s/time.Second/1000 * &/' $file >$EXAMPLES/$file; "
        "if cmp -s $file $EXAMPLES/$file; then echo $file is unchanged; exit 1; fi; done");
}

/* Starts such a copy; it has the lock when this returns. */
static struct command *snippet_start_holder(const char *script)
{
    char locked[64];
    struct command *command = snippet_start(script);
    json_t *key = client_call(scene_client(), "inspect", "{'key':'k'}");
    (void)snprintf(locked, sizeof(locked), "%lld\n", (long long)member_int(key, "fence"));
    command_expect(command, locked);
    return command;
}

static void snippet_expect_both_ends(const char *script)
{
    snippet_expect_done(script);

    snippet_prolong_work();
    struct command *command = snippet_start_holder(script);
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    command_expect(command, "lost");
    ck_assert_int_eq(command_wait(command), 1);

    command = snippet_start_holder(script);
    rlockd_signal(scene.rlockd, SIGKILL);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 128 + SIGKILL);
    command_expect(command, "lost");
    ck_assert_int_eq(command_wait(command), 1);
}

/* Node.js searches for modules beside the program. */
#define SNIPPET_IN_NODE                                                                    \
    "mkdir -p $PROGRAM/node_modules; ln -sfn $PWD/proto/node $PROGRAM/node_modules/rlock;" \
    "cp " SNIPPETS "mjs $PROGRAM; exec node $PROGRAM/client.mjs k"

/* tests/libraries/go/ says where the module is. */
#define SNIPPET_IN_GO                                                    \
    "export GOCACHE=$(realpath $RLOCK_BUILD)/go; cd tests/libraries/go;" \
    "go build -o $PROGRAM " SNIPPETS "go; exec $PROGRAM k"

/* The include path has the package under the name that `make install` gives it. */
#define SNIPPET_IN_PHP                                              \
    "mkdir -p $PROGRAM; ln -sfn $PWD/proto/php/src $PROGRAM/Rlock;" \
    "exec php -n -d include_path=$PROGRAM " SNIPPETS "php k"

static const struct snippet_row {
    const char *title;
    const char *program;
    const char *script;
} snippet_rows[] = {
    {"bash", "bash", "exec bash " SNIPPETS "bash k"},
    {"python", "python3", "exec python3 -B " SNIPPETS "py k"},
    {"python, bare", "python3", "exec python3 -B $EXAMPLES/bare_client.py k"},
    {"node", "node", SNIPPET_IN_NODE},
    {"go", "go", SNIPPET_IN_GO},
    {"php", "php", SNIPPET_IN_PHP},
    {"java", "java",
     "exec java -XX:TieredStopAtLevel=1 -cp $RLOCK_BUILD/rlock.jar " SNIPPETS "java k"},
};

START_TEST(test_in_other_languages)
{
    if (strcmp(snippet_rows[_i].program, "java") == 0) {
        skip_unless_jdk();
    }
    skip_unless_program(snippet_rows[_i].program);
    setenv("PYTHONPATH", "proto/python", 1);
    snippet_find_rlock();
    snippet_expect_both_ends(snippet_rows[_i].script);
}
END_TEST

/* Installs the programs that were built into the directory of the test. */
static void snippet_install(void)
{
    char dir[SCRATCH_PATH_CAP];
    setenv("INSTALLED", scratch_path(dir, "installed"), 1);
    setenv("PKG_CONFIG_SYSROOT_DIR", dir, 1);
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
#define SNIPPET_COMPILE \
    "cc -o $PROGRAM " SNIPPETS "c $(" SNIPPET_PKG_CONFIG " --cflags --libs rlock)"

START_TEST(test_with_the_library)
{
    char library[SCRATCH_PATH_CAP + 16];
    skip_if_instrumented(); /* a library with sanitizers needs a program with them */
    snippet_install();
    snippet_shell(SNIPPET_COMPILE);
    snippet_shell("cc -static -o $PROGRAM.static " SNIPPETS "c $(" SNIPPET_PKG_CONFIG
                  " --static --cflags --libs rlock)");
    snippet_shell(
        "test -z \"$(nm -D --defined-only $INSTALLED/usr/lib/librlock.so | grep -v -i rlock_)\"");
    snippet_shell(
        "test -z \"$(nm -g --defined-only $INSTALLED/usr/lib/librlock.a | grep ' [A-TV-Z] ' | "
        "grep -v rlock_)\"");
    /* The library's thread must survive dlclose(). */
    snippet_shell("readelf -dW $INSTALLED/usr/lib/librlock.so | grep -q NODELETE");
    /* The program needs this version of the interface, so a later librlock with another one can be
     * installed beside it. */
    snippet_shell("readelf -dW $PROGRAM | grep -q 'NEEDED.*\\[librlock\\.so\\.0\\]'");
    snippet_shell("nm -D $PROGRAM | grep -q 'U rlock_open@RLOCK_0$'");
    (void)snprintf(library, sizeof(library), "%s/usr/lib", getenv("INSTALLED"));
    setenv("LD_LIBRARY_PATH", library, 1);
    snippet_expect_both_ends(SNIPPET_COMPILE "; exec $PROGRAM k");

    snippet_shell("make uninstall BUILD=$RLOCK_BUILD DESTDIR=$INSTALLED PREFIX=/usr");
    snippet_shell("test -z \"$(find $INSTALLED/usr -type f -o -type l)\"");
}
END_TEST

/* The library in the build directory, as pkg-config describes it there. */
static void snippet_use_build(void)
{
    skip_if_instrumented();
    setenv("PKG_CONFIG_PATH", getenv("RLOCK_BUILD"), 1);
    setenv("LD_LIBRARY_PATH", getenv("RLOCK_BUILD"), 1);
}

/* A statically linked program, which includes the libraries that librlock needs. */
START_TEST(test_static)
{
    snippet_use_build();
    snippet_shell("cc -static -o $PROGRAM " SNIPPETS
                  "c $(pkg-config --static --cflags --libs rlock)");
    snippet_shell("! readelf -dW $PROGRAM | grep NEEDED");
    snippet_expect_done("exec $PROGRAM k");
}
END_TEST

/* The first two examples of the library's page: an order, and a job that the second call skips. */
START_TEST(test_examples_of_the_c_page)
{
    snippet_use_build();
    snippet_shell("{ echo '#define ship(order, fence) puts(\"shipped\")';"
                  "  echo '#define back_up() (puts(\"saved\") > 0)';"
                  "  awk '/^```/ { on = /c$/ && ++n <= 2; next } on' proto/client/README.md;"
                  "  echo 'int main(void) { return ship_order() || on_timer() || on_timer(); }';"
                  "} | cc -Wall -Werror -include stdio.h -o $PROGRAM -x c - "
                  "$(pkg-config --cflags --libs rlock)");
    snippet_shell("output=$($PROGRAM); test \"$(echo $output)\" = 'shipped saved'");
    job_await_state(scene.rlockd, "backup", "ok");
}
END_TEST

/* The library must report any lack of memory. */
START_TEST(test_no_memory)
{
    snippet_use_build();
    snippet_shell("cc -o $PROGRAM tests/libraries/programs/client_no_memory.c "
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
    const char *run[] = {getenv("PROGRAM"), NULL};
    skip_unless_root();
    snippet_use_build();
    snippet_shell("cc -o $PROGRAM tests/libraries/programs/client_socket_path.c "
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
    skip_unless_program("g++");
    snippet_use_build();
    snippet_shell("g++ -std=c++11 -Wall -Wextra -Wshadow -pedantic -Werror -o $PROGRAM "
                  "tests/libraries/programs/client_cxx.cc "
                  "$(pkg-config --cflags --libs rlock)");
    snippet_expect_done("exec $PROGRAM k");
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
    for (int i = 0; i < (int)(sizeof(snippet_rows) / sizeof(snippet_rows[0])); i++) {
        TCase *language = scene_case(suite, snippet_rows[i].title, snippet_open);
        tcase_add_loop_test(language, test_in_other_languages, i, i + 1);
    }
    /* These two write the same files in the build directory, so they must share a test case. */
    TCase *tcase = scene_case(suite, "installed", snippet_open);
    tcase_add_test(tcase, test_with_the_library);
    tcase_add_test(tcase, test_install_after_root);
    tcase = scene_case(suite, "uninstalled", snippet_open);
    tcase_add_test(tcase, test_static);
    tcase_add_test(tcase, test_examples_of_the_c_page);
    tcase_add_test(tcase, test_no_memory);
    tcase_add_test(tcase, test_path_in_a_setuid_program);
    tcase_add_test(tcase, test_in_cxx);
    tcase_add_test(tcase, test_header_is_strict_c);
    return suite;
}
