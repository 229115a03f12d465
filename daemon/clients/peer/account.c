/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Users without sessions are kept in a list for a while, and the oldest is forgotten first.
 */

#include "daemon/clients/peer/account.h"

#include "daemon/base/clock.h"
#include "daemon/base/text.h"

#include <assert.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    ACCOUNT_OVERFLOW_UID = 65534,
    ACCOUNT_KEEP_MS = 60000,   /* no limit of log lines looks further back */
    ACCOUNT_DELAYS_MANY = 100, /* this many within ACCOUNT_DELAYS_MS are logged */
    ACCOUNT_DELAYS_MS = 1000,
    ACCOUNT_CONFIRM_MS = 3600 * 1000,
};

static const struct account_log_rate {
    uint32_t burst;
    int64_t every_ms;
} account_log_rates[N_ACCOUNT_LOGS] = {
    [ACCOUNT_LOG_LOST] = {50, 10000},
    [ACCOUNT_LOG_FORCED] = {UINT32_MAX, 10000}, /* no limit: only administrators can force */
    [ACCOUNT_LOG_DENIED] = {5, 10000},
    [ACCOUNT_LOG_DROPPED] = {1, 60000},
    [ACCOUNT_LOG_REFUSED] = {1, 60000},
    [ACCOUNT_LOG_DELAYED] = {1, 60000},
    [ACCOUNT_LOG_SKIPPED] = {50, 10000},
};

/* Removes the user from the idle list, and drops the list's reference. The user lives on if
 * something else refers to it, such as a key that stays locked for `at_least_ms`. */
static void account_forget(struct user_set *set, struct user *user)
{
    DL_DELETE(set->idle, user);
    user->is_idle = false;
    user_close(set, user);
}

struct user *account_open(struct user_set *set, uid_t uid)
{
    struct user *user = user_open(set, uid);
    if (user->is_idle) {
        account_forget(set, user);
    }
    user->n_sessions++;
    return user;
}

void account_close(struct user_set *set, struct user *user)
{
    assert(user->n_sessions > 0);
    if (--user->n_sessions > 0) {
        user_close(set, user);
        return;
    }
    user->is_idle = true;
    user->idle_since_ms = clock_now_ms();
    DL_APPEND(set->idle, user); /* the list takes over the session's reference */
    struct user *oldest;
    while ((oldest = set->idle)->idle_since_ms <= user->idle_since_ms - ACCOUNT_KEEP_MS) {
        if (account_must_confirm(oldest)) {
            oldest->idle_since_ms = user->idle_since_ms;
            DL_DELETE(set->idle, oldest);
            DL_APPEND(set->idle, oldest);
        } else {
            account_forget(set, oldest);
        }
    }
}

struct user *account_note_late_loss(struct user_set *set, uid_t uid)
{
    struct user *user = account_open(set, uid);
    user->must_confirm_until_ms = clock_now_ms() + ACCOUNT_CONFIRM_MS;
    account_close(set, user); /* a user without sessions stays in the idle list */
    return user;
}

bool account_must_confirm(const struct user *user)
{
    return user->must_confirm_until_ms != 0 && clock_now_ms() < user->must_confirm_until_ms;
}

void account_forget_all(struct user_set *set)
{
    while (set->idle != NULL) {
        account_forget(set, set->idle);
    }
}

struct log_limit *account_log_limit(struct user *user, enum account_log kind, enum log_level level)
{
    struct log_limit *limit = &user->log_limits[kind];
    limit->burst = account_log_rates[kind].burst;
    return log_is_due(limit, account_log_rates[kind].every_ms, level) ? limit : NULL;
}

bool account_is_anybody(uid_t uid)
{
    unsigned first = 0, outer = 0, count = 0;
    if (uid != ACCOUNT_OVERFLOW_UID) {
        return false;
    }
    FILE *map = fopen("/proc/self/uid_map", "re");
    int n = map != NULL ? fscanf(map, "%u %u %u", &first, &outer, &count) : 0;
    if (map != NULL) {
        fclose(map);
    }
    return n == 3 && count != UINT32_MAX;
}

/* Reads only the local file, since a directory service might take long, and the loop must not
 * wait. */
const char *account_name(struct user *user)
{
    FILE *file = user->name == NULL ? fopen("/etc/passwd", "re") : NULL;
    const struct passwd *entry = NULL;
    while (file != NULL && (entry = fgetpwent(file)) != NULL && entry->pw_uid != user->id) {
    }
    if (user->name == NULL) {
        char number[TEXT_NUMBER_CAP];
        user->name = entry != NULL ? alloc_copy(entry->pw_name, strlen(entry->pw_name))
                                   : alloc_copy(number, text_number(user->id, number));
    }
    if (file != NULL) {
        fclose(file);
    }
    return user->name;
}

bool account_is_owner(const struct user *user)
{
    return user->id == 0 || (user->id == geteuid() && !account_is_anybody(user->id));
}

bool account_delay(struct user *user)
{
    int64_t now_ms = clock_now_ms();
    user->n_delays++;
    if (now_ms - user->delays_since_ms > ACCOUNT_DELAYS_MS) {
        user->delays_since_ms = now_ms;
        user->n_delays_since = 0;
    }
    return ++user->n_delays_since == ACCOUNT_DELAYS_MANY;
}

static size_t account_rank(const struct user_set *set, const struct user **ret, size_t max)
{
    size_t len = 0;
    for (const struct user *user = set->all; user != NULL; user = user->hh.next) {
        size_t place = len < max ? len++ : max;
        for (; place > 0 && ret[place - 1]->n_requests < user->n_requests; place--) {
            if (place < max) {
                ret[place] = ret[place - 1];
            }
        }
        if (place < max) {
            ret[place] = user;
        }
    }
    return len;
}

size_t account_show(const struct user_set *set, const struct user *asker, const struct user **ret,
                    size_t max)
{
    if (asker == NULL) {
        return account_rank(set, ret, max);
    }
    ret[0] = asker;
    return 1;
}
