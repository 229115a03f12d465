# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of "Go on without the lock" in each language, and under gunicorn. Each program
shows the prices once for each line of its input."""

import shutil
import signal
import socket
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from examples import TOP, example
from hosts import BUILD, LONG, Stage, wait_until
from java_stage import JAVA, replace, send

PYTHON = """
import sys, rlock
def update_prices(): print("new", flush=True)
def use_old_prices(): print("old", flush=True)
EXAMPLE
for _ in sys.stdin: show_prices()
"""

NODE = f"""
import {{ createInterface }} from "node:readline";
import {{ withLock }} from "{TOP}/proto/node/rlock.mjs";
const updatePrices = () => console.log("new"), useOldPrices = () => console.log("old");
for await (const _ of createInterface({{ input: process.stdin }})) {{ EXAMPLE }}
"""

GO = """
package main
import ("bufio"; "context"; "errors"; "fmt"; "os"; "time"; "rlock")
func updatePrices() error { _, err := fmt.Println("new"); return err }
func useOldPrices() error { _, err := fmt.Println("old"); return err }
func show(ctx context.Context, client *rlock.Client) error { EXAMPLE }
func main() {
    for client, input := rlock.NewClient(""), bufio.NewScanner(os.Stdin); input.Scan(); {
        if err := show(context.Background(), client); err != nil { panic(err) }
    }
}
"""

JAVA_PAGE = """
import static java.time.Duration.*;
import rlock.*;
class Page {
    EXAMPLE
    void updatePrices() { System.out.println("new"); }
    void useOldPrices() { System.out.println("old"); }
    public static void main(String[] args) throws Exception {
        for (Page page = new Page(); System.in.read() >= 0;) page.showPrices();
    }
}
"""

PHP = f"""<?php
require '{TOP}/proto/php/src/autoload.php';
function updatePrices() {{ echo "new\\n"; }}
function useOldPrices() {{ echo "old\\n"; }}
while (fgets(STDIN) !== false) {{ EXAMPLE }}
"""

C = """
#include <errno.h>
#include <rlock.h>
#include <stdio.h>
static void update_prices(void) { puts("new"); }
static void use_old_prices(void) { puts("old"); }
int main(void) { for (; getchar() != EOF; fflush(stdout)) { EXAMPLE } }
"""

SITE = """
import rlock
def update_prices(): page.append(b"new")
def use_old_prices(): page.append(b"old")
EXAMPLE
def application(environ, start_response):
    global page
    page = []
    show_prices()
    start_response("200 OK", [])
    return page
"""


class Outages(Stage):
    def setUp(self):
        super().setUp()
        self.start_hosts("[lease]\nttl = 1h\n")  # only a release frees a key

    def write(self, tool, name, template, code):
        if shutil.which(tool) is None:
            self.skipTest(f"{tool} is not installed")
        (self.directory / name).write_text(template.replace("EXAMPLE", code))

    @contextmanager
    def daemon_hangs(self):
        self.one.daemon.send_signal(signal.SIGSTOP)
        yield
        self.one.daemon.send_signal(signal.SIGCONT)

    @contextmanager
    def daemon_is_down(self):
        self.one.kill_daemon()
        yield
        self.one.start_daemon()

    def check(self, show):
        """On a busy machine, even a healthy daemon can miss the limit."""
        for obstacle in (self.two.lock("prices"), self.daemon_hangs(), self.daemon_is_down()):
            wait_until(lambda: "new" in show())
            self.two.await_free("prices")
            self.one.await_locks()  # the daemon has also confirmed the release
            with obstacle:
                self.assertEqual(show() | show(), {"old"})
        wait_until(lambda: "new" in show())


class TestLanguages(Outages):
    def check_program(self, command):
        def show():
            send(program, "")
            line = program.stdout.readline()
            self.assertIn(line, ["new\n", "old\n"], (self.directory / "errors").read_text())
            return {line.strip()}

        (self.directory / "errors").touch()
        program = self.one.start(f"exec 2>errors; {command}")
        self.check(show)

    def test_python(self):
        self.write("python3", "page.py", PYTHON, example("limit-python"))
        self.check_program("python3 page.py")

    def test_node(self):
        self.write("node", "page.mjs", NODE, example("limit-node"))
        self.check_program("node page.mjs")

    def test_go(self):
        self.write("go", "page.go", GO, example("limit-go"))
        module = f"module page\ngo 1.19\nrequire rlock v0.0.0\nreplace rlock => {TOP}/proto/go\n"
        (self.directory / "go.mod").write_text(module)
        self.check_program(f"TMPDIR= GOCACHE={BUILD}/go go build; ./page")

    def test_java(self):
        if not (BUILD / "rlock.jar").exists():
            self.skipTest("there is no JDK")
        self.write("javac", "Page.java", JAVA_PAGE, example("limit-java"))
        self.check_program(f"{JAVA} -cp {BUILD}/rlock.jar Page.java")

    def test_php(self):
        self.write("php", "page.php", PHP, example("limit-php"))
        self.check_program("php -n -d display_errors=stderr page.php")

    def test_c(self):
        self.write("cc", "page.c", C, example("limit-c"))
        flags = f"-I{TOP}/proto -L{BUILD} -Wl,-rpath,{BUILD} -lrlock"
        if b"__asan_init" in (BUILD / "librlock.so").read_bytes():
            flags += " -fsanitize=address,undefined"
        self.check_program(f"cc -Wall -Werror -o page page.c {flags}; ./page")


class TestGunicorn(Outages):
    def start_site(self, code):
        self.write("gunicorn", "site_app.py", SITE, code)
        self.one.start("exec gunicorn --workers 4 --bind unix:web.sock site_app 2>gunicorn.log")
        self.pool = ThreadPoolExecutor(8)
        self.addCleanup(self.pool.shutdown)
        wait_until(self.is_listening)

    def is_listening(self):
        with socket.socket(socket.AF_UNIX) as connection:
            return connection.connect_ex(str(self.directory / "web.sock")) == 0

    def get(self, _):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(LONG)
            connection.connect(str(self.directory / "web.sock"))
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            with connection.makefile() as response:
                return response.read().splitlines()[-1]

    def test_the_site_goes_on_without_its_daemon(self):
        self.start_site(example("limit-python"))
        self.check(lambda: set(self.pool.map(self.get, range(8))))

    def test_a_longer_timeout_outlasts_a_restart(self):
        code = replace(example("limit-python"), "timeout=0.3", f"timeout={LONG}")
        self.start_site(replace(code, "wait=0", f"wait={LONG}"))
        self.assertEqual(self.get(0), "new")
        with self.daemon_is_down():
            pages = self.pool.map(self.get, range(8))
        self.assertEqual(set(pages), {"new"})


unittest.main()
