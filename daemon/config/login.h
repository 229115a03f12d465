/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the users and passwords for Redis and its Sentinels. The password of Redis is the first of:
 *
 *     1. [redis] password_file, unless a file sets it and a variable sets a URL with a password
 *     2. the password in [redis] url
 *     3. the default password, /etc/rlockd/SERVICE.password, unless it is empty. systemd passes a
 *        copy of that file as a credential. Without credentials, the daemon reads the file itself.
 *
 * In a container that lacks that file, the default password is /run/secrets/rlockd/password, if its
 * directory is mounted. Kubernetes can create and replace this file at any time, so the daemon
 * treats it as a password_file that is allowed to be missing.
 */

struct config_password_source;
struct config_reading;
struct url;

/* Returns the path of the default password for the service whose configuration is in `directory`.
 * The caller frees it. */
char *login_find_default_file(const char *directory, const char *service_name);
/* Moves the user and the password out of the URL, if they are used. */
void login_apply_url(struct config_reading *reading, struct url *url);
/* Reads the files with passwords, after login_apply_url(). */
void login_load_passwords(struct config_reading *reading);
/* Whether the default password's file has been modified or removed since systemd copied it. The
 * daemon cannot read that file, so its content might be the same. */
bool login_is_source_modified(const struct config_password_source *source);
/* Checks that the user of Redis has a password. */
void login_check_username(struct config_reading *reading);
