/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The password for Redis, read anew from its file for each connection. If the file cannot be read,
 * the last password is used, and the log says so once.
 *
 * The struct is embedded in its owner; all connections to one server share it. The password is
 * never logged, and is wiped before its memory is freed.
 */

struct password {
    char *text;       /* NULL: none */
    char *path;       /* NULL: the password is not from a file */
    bool is_kept;     /* the file could not be read the last time */
    bool is_default;  /* no option names the file; see secret_read_default() */
    bool is_optional; /* a server that refuses the password, but requires none, is still used */
};

/* Copies both; `text` is the current content of the file at `path`, or NULL if that file does not
 * exist yet. A struct of zeroes means no password. */
void password_set(struct password *password, const char *text, const char *path);
void password_deinit(struct password *password);

/* Reads the file again, if there is one. This blocks, so it should be a small file on this host. */
void password_read(struct password *password);
/* Whether the file now has another password than the one that was read last. */
bool password_has_changed(const struct password *password);
