/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lets `sudo rlockd -t` see the configuration as the systemd service will see it. The settings of
 * the unit come from systemctl, so they include an administrator's drop-ins.
 *
 *     User, Group, SupplementaryGroups, WorkingDirectory, Environment, EnvironmentFile
 *         are applied to this process, so the kernel judges the permissions
 *     ProtectHome, PrivateTmp, InaccessiblePaths, BindPaths, LoadCredential and its relatives
 *         are only read, and service_locate() reports their effect on a path
 *
 * The check does not read encrypted credentials, the content of credentials for [tls], or files
 * that the unit mounts. Other settings of a drop-in can still make the start fail.
 */

struct service;

/* Makes this process the user of the service `name`, for good. The name must need no quotes in a
 * shell. Returns NULL if the caller is not root, or if no running systemd has that service. */
struct service *service_enter(const char *name);
void service_free(struct service *service); /* accepts NULL */

const char *service_user(const struct service *service);
/* Returns a missing file without which systemd does not start the service, or NULL. */
const char *service_find_missing_file(const struct service *service);

enum service_view {
    SERVICE_SAME,          /* the service sees the same file as this process */
    SERVICE_HIDDEN,        /* the service cannot see the directory `origin` */
    SERVICE_COPY,          /* a credential, which systemd copies from the file `origin` */
    SERVICE_NO_CREDENTIAL, /* a credential that systemd does not pass to this service */
    SERVICE_UNKNOWN,       /* only the service has the file, such as an encrypted credential */
};

/* The service owns the members. */
struct service_file {
    enum service_view view;
    const char *origin;
    int fd;              /* SERVICE_COPY: `origin`, as root has opened it; -1: it does not exist */
    bool hides_fallback; /* SERVICE_COPY: the unit also sets the credential, in vain */
};

/* Returns what the service finds at the path. */
struct service_file service_locate(const struct service *service, const char *path);
