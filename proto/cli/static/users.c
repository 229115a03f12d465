/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The C library's lookups of users and groups, for the static rlock. These read only /etc/passwd
 * and /etc/group. glibc's own would load the modules that /etc/nsswitch.conf names, which crashes a
 * static program if they belong to another version of glibc.
 */

#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>

/* Finds the user with that name, or with that uid if `name` is NULL. */
static struct passwd *users_find(const char *name, uid_t uid)
{
    FILE *file = fopen("/etc/passwd", "re");
    if (file == NULL) {
        return NULL;
    }
    struct passwd *user;
    while ((user = fgetpwent(file)) != NULL) {
        if (name != NULL ? strcmp(user->pw_name, name) == 0 : user->pw_uid == uid) {
            break;
        }
    }
    fclose(file);
    return user;
}

struct passwd *getpwuid(uid_t uid)
{
    return users_find(NULL, uid);
}

struct passwd *getpwnam(const char *name)
{
    return users_find(name, 0);
}

/* Returns only the name and the gid, as a copy that getgrouplist() does not overwrite. */
struct group *getgrgid(gid_t gid)
{
    static char name[LOGIN_NAME_MAX];
    static struct group copy = {.gr_name = name};
    FILE *file = fopen("/etc/group", "re");
    if (file == NULL) {
        return NULL;
    }
    const struct group *group;
    do {
        group = fgetgrent(file);
    } while (group != NULL && group->gr_gid != gid);
    fclose(file);
    if (group == NULL) {
        return NULL;
    }
    snprintf(name, sizeof(name), "%s", group->gr_name);
    copy.gr_gid = gid;
    return &copy;
}

static bool users_is_member(const char *user, const struct group *group)
{
    for (char **member = group->gr_mem; *member != NULL; member++) {
        if (strcmp(*member, user) == 0) {
            return true;
        }
    }
    return false;
}

int getgrouplist(const char *user, gid_t group, gid_t *groups, int *ngroups)
{
    int cap = *ngroups, n = 1;
    if (cap > 0) {
        groups[0] = group;
    }
    FILE *file = fopen("/etc/group", "re");
    const struct group *other;
    while (file != NULL && (other = fgetgrent(file)) != NULL) {
        if (other->gr_gid == group || !users_is_member(user, other)) {
            continue;
        }
        if (n < cap) {
            groups[n] = other->gr_gid;
        }
        n++;
    }
    if (file != NULL) {
        fclose(file);
    }
    *ngroups = n;
    return n <= cap ? n : -1;
}
