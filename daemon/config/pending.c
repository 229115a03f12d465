/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/config/pending.h"

#include "daemon/config/config.h"
#include "daemon/config/login.h"
#include "daemon/config/reading.h"
#include "daemon/config/reload.h"

#include <stdio.h>
#include <string.h>

struct pending_search {
    const struct config *next;
    struct pending *found;
};

static void pending_add(char list[PENDING_TEXT_CAP], const char *name)
{
    size_t len = strlen(list);
    snprintf(list + len, PENDING_TEXT_CAP - len, "%s%s", len > 0 ? ", " : "", name);
}

static void pending_on_change(void *ctx, const struct option *option, enum option_when when)
{
    const struct pending_search *search = ctx;
    const struct config *next = search->next;
    char *list = when == OPTION_NEXT_START ? search->found->by_restart : search->found->by_reload;
    bool is_password = strcmp(option->key, "password") == 0;
    /* A password_file is read for each connection, so its new content needs no reload. */
    if (when == OPTION_NEVER || (is_password && next->redis.password_file != NULL)) {
        return;
    }
    if (is_password && next->redis.is_password_default && next->password_source.path != NULL) {
        pending_add(list, next->password_source.path);
        return;
    }
    char name[64];
    snprintf(name, sizeof(name), "%s.%s", option->section, option->key);
    pending_add(list, name);
}

static bool pending_have_common_host(const struct host_ports *a, const struct host_ports *b)
{
    for (size_t i = 0; i < a->n; i++) {
        for (size_t k = 0; k < b->n; k++) {
            if (host_port_is_same(&a->list[i], &b->list[k])) {
                return true;
            }
        }
    }
    return false;
}

/* Another server is last, because it might be the same Redis under another name. */
static const char *pending_find_move(const struct config *next, const struct config *current)
{
    if (strcmp(next->lease_prefix, current->lease_prefix) != 0) {
        return "prefix";
    }
    if (next->redis.db != current->redis.db) {
        return "database";
    }
    if (next->redis.mode == TOPOLOGY_SENTINEL && current->redis.mode == TOPOLOGY_SENTINEL &&
        strcmp(next->sentinel.master, current->sentinel.master) != 0) {
        return "server";
    }
    /* A list of Sentinels or nodes that keeps one of them still leads to the same Redis. */
    bool is_same = reload_is_same_server(&next->redis, &current->redis) ||
                   pending_have_common_host(&next->redis.hosts, &current->redis.hosts);
    return is_same ? NULL : "server";
}

void pending_find(const struct config *current, struct pending *ret)
{
    struct config *next;
    char error[CONFIG_ERROR_CAP];
    *ret = (struct pending){.config_path = current->path};
    if (login_is_source_modified(&current->password_source)) {
        ret->password_source = current->password_source.path;
        ret->password_copy = current->password_source.copy;
    }
    if (current->path != NULL && config_is_stream(current->path)) {
        return;
    }
    if (config_preview(&next, current, error) != 0) {
        /* The message after the place could quote a password that was pasted into the file. */
        const char *end = strstr(error, ": ");
        snprintf(ret->error_place, sizeof(ret->error_place), "%.*s",
                 end != NULL ? (int)(end - error) : 0, error);
        return;
    }
    /* A preview knows only the name of the group. */
    if (!current->listen.is_unused &&
        strcmp(next->listen.group_name, current->listen.group_name) != 0) {
        pending_add(ret->by_restart, "listen.group");
    }
    reload_each_change(next, current, pending_on_change, &(struct pending_search){next, ret});
    ret->moves = pending_find_move(next, current);
    config_free(next);
}
