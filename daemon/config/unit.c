/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/config/unit.h"

#include "daemon/base/alloc.h"
#include "daemon/base/log.h"
#include "daemon/config/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { UNIT_CREDENTIALS_SINCE = 247 }; /* the version of systemd */

struct unit_list {
    char **items;
    size_t n;
};

struct unit_credential {
    struct unit_credential *earlier;
    char *pattern;    /* matches the paths at which the service finds the credential */
    char *source;     /* the file that systemd copies; NULL: the content is unknown */
    int fd;           /* of `source`; -1: there is no such file */
    bool is_fallback; /* it counts only if LoadCredential= finds no file */
};

struct unit {
    const char *name;
    bool is_loaded;
    char *user, *group, *directory; /* NULL: the default */
    struct unit_list more_groups;
    struct unit_list variables;      /* NAME=VALUE; a later one overrides an earlier one */
    struct unit_list variable_files; /* they override `variables` */
    struct unit_list hidden, mounted;
    struct unit_credential *last_credential;
};

static bool unit_begins(const char *text, const char *begin)
{
    return strncmp(text, begin, strlen(begin)) == 0;
}

static void unit_list_add(struct unit_list *list, const char *text, size_t len)
{
    list->items = alloc_resize(list->items, (list->n + 1) * sizeof(*list->items));
    list->items[list->n++] = alloc_copy(text, len);
}

static void unit_list_deinit(struct unit_list *list)
{
    for (size_t i = 0; i < list->n; i++) {
        secret_free(list->items[i]); /* a variable can contain a password */
    }
    free(list->items);
}

/* --- reading the settings --------------------------------------------------------------------- */

/* Adds the words of a list as `systemctl show` prints it: a "b c\n\"d\"". */
static void unit_list_add_words(struct unit_list *list, const char *text)
{
    char *word = alloc_zeroed(strlen(text) + 1, 1);
    while (*text != '\0') {
        bool is_quoted = *text == '"';
        size_t len = 0;
        for (text += is_quoted; *text != '\0' && *text != (is_quoted ? '"' : ' '); text++) {
            if (is_quoted && unit_begins(text, "\\n")) {
                word[len++] = '\n';
                text++;
            } else if (is_quoted && text[0] == '\\' && text[1] != '\0') {
                word[len++] = *++text;
            } else {
                word[len++] = *text;
            }
        }
        unit_list_add(list, word, len);
        text += *text == '"';
        text += strspn(text, " ");
    }
    secret_free(word);
}

/* Adds the destination of each SOURCE:DESTINATION:OPTIONS. */
static void unit_add_mounts(struct unit *unit, char *mounts)
{
    while (mounts != NULL) {
        const char *colon = strchr(strsep(&mounts, " "), ':');
        if (colon != NULL) {
            unit_list_add(&unit->mounted, colon + 1, strcspn(colon + 1, ":"));
        }
    }
}

static void unit_on_property(struct unit *unit, const char *key, char *value)
{
    if (value[0] == '\0') {
        return;
    }
    if (strcmp(key, "LoadState") == 0) {
        unit->is_loaded = strcmp(value, "loaded") == 0;
    } else if (strcmp(key, "NeedDaemonReload") == 0 && strcmp(value, "yes") == 0) {
        log_warning("%s.service has changed: first run `systemctl daemon-reload`", unit->name);
    } else if (strcmp(key, "User") == 0) {
        unit->user = alloc_copy(value, strlen(value));
    } else if (strcmp(key, "Group") == 0) {
        unit->group = alloc_copy(value, strlen(value));
    } else if (strcmp(key, "SupplementaryGroups") == 0) {
        unit_list_add_words(&unit->more_groups, value);
    } else if (strcmp(key, "WorkingDirectory") == 0) {
        unit->directory = alloc_printf("%s", value + strspn(value, "!"));
    } else if (strcmp(key, "Environment") == 0) {
        unit_list_add_words(&unit->variables, value);
    } else if (strcmp(key, "EnvironmentFiles") == 0) { /* PATH (ignore_errors=no) */
        const char *end = strrchr(value, ' ');
        unit_list_add(&unit->variable_files, value, end != NULL ? (size_t)(end - value) : 0);
    } else if (strcmp(key, "ProtectHome") == 0) {
        bool hides = strcmp(value, "yes") == 0 || strcmp(value, "tmpfs") == 0;
        unit_list_add_words(&unit->hidden, hides ? "/home /root /run/user" : "");
    } else if (strcmp(key, "PrivateTmp") == 0) {
        unit_list_add_words(&unit->hidden, strcmp(value, "no") != 0 ? "/tmp /var/tmp" : "");
    } else if (strcmp(key, "InaccessiblePaths") == 0) {
        unit_list_add_words(&unit->hidden, value);
    } else if (strcmp(key, "BindPaths") == 0 || strcmp(key, "BindReadOnlyPaths") == 0) {
        unit_add_mounts(unit, value);
    }
}

static void unit_on_variable(struct unit *unit, const char *key, char *value)
{
    char *variable = alloc_printf("%s=%s", key, value);
    unit_list_add(&unit->variables, variable, strlen(variable));
    secret_free(variable);
}

static void unit_drop_credentials(struct unit *unit, bool is_fallback)
{
    for (struct unit_credential **at = &unit->last_credential; *at != NULL;) {
        struct unit_credential *credential = *at;
        if (credential->is_fallback != is_fallback) {
            at = &credential->earlier;
            continue;
        }
        *at = credential->earlier;
        if (credential->fd >= 0) {
            close(credential->fd);
        }
        free(credential->pattern);
        free(credential->source);
        free(credential);
    }
}

/* Returns the file that LoadCredential= names, or NULL if only systemd can find its content: in a
 * store, a socket or a directory, or with another specifier than that of the shipped unit. */
static char *unit_find_source(const struct unit *unit, const char *path)
{
    struct stat st;
    const char *name = strstr(path, "%N");
    char *source = name != NULL
                       ? alloc_printf("%.*s%s%s", (int)(name - path), path, unit->name, name + 2)
                       : alloc_copy(path, strlen(path));
    if (source[0] != '/' || strchr(source, '%') != NULL ||
        (stat(source, &st) == 0 && !S_ISREG(st.st_mode))) {
        free(source);
        return NULL;
    }
    return source;
}

/* Handles a line of the unit's files, because `systemctl show` does not print credentials. */
static void unit_on_setting(struct unit *unit, const char *key, char *value)
{
    bool is_fallback = unit_begins(key, "SetCredential") || strcmp(key, "ImportCredential") == 0;
    if (!is_fallback && !unit_begins(key, "LoadCredential")) {
        return;
    }
    if (value[0] == '\0') {
        unit_drop_credentials(unit, is_fallback);
        return;
    }
    const char *id = strsep(&value, ":");
    if (value != NULL && strcmp(value, "\\n") == 0) {
        return; /* the shipped unit's placeholder for a missing file */
    }
    struct unit_credential *credential = alloc_zeroed(1, sizeof(*credential));
    if (value != NULL && strcmp(key, "LoadCredential") == 0) {
        credential->source = unit_find_source(unit, value);
    }
    bool is_file = credential->source != NULL;
    /* The files of a directory become the credentials ID_NAME. */
    credential->pattern = alloc_printf(SECRET_CREDENTIALS "%s.service/%s%s", unit->name, id,
                                       is_file || is_fallback ? "" : "*");
    credential->fd = is_file ? open(credential->source, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    credential->is_fallback = is_fallback;
    credential->earlier = unit->last_credential;
    unit->last_credential = credential;
}

static char *unit_trim(char *text)
{
    size_t len = strlen(text);
    while (len > 0 && strchr(" \t\r\n", text[len - 1]) != NULL) {
        text[--len] = '\0';
    }
    return text + strspn(text, " \t");
}

typedef void unit_line_fn(struct unit *unit, const char *key, char *value);

/* Passes each line KEY=VALUE to the function. */
static void unit_parse(struct unit *unit, FILE *file, unit_line_fn *on_line)
{
    char *line = NULL;
    size_t cap = 0;
    while (getline(&line, &cap, file) >= 0) {
        char *value = line;
        char *key = strsep(&value, "=");
        if (value != NULL) {
            on_line(unit, unit_trim(key), unit_trim(value));
        }
    }
    free(line);
}

static void unit_run_systemctl(struct unit *unit, const char *verb, unit_line_fn *on_line)
{
    char *command =
        alloc_printf("SYSTEMD_COLORS=0 systemctl %s %s.service 2>/dev/null", verb, unit->name);
    FILE *output = popen(command, "re");
    if (output != NULL) {
        unit_parse(unit, output, on_line);
        pclose(output);
    }
    free(command);
}

static bool unit_can_have_credentials(void)
{
    char version[16] = "";
    FILE *output = popen("SYSTEMD_COLORS=0 systemctl --version 2>/dev/null", "re");
    if (output != NULL) {
        (void)!fscanf(output, "systemd %15s", version);
        pclose(output);
    }
    return strtol(version, NULL, 10) >= UNIT_CREDENTIALS_SINCE;
}

/* --- applying the settings -------------------------------------------------------------------- */

/* The caller's own variables have priority, so that a value can be tried on the command line. */
static void unit_set_variables(struct unit *unit)
{
    for (size_t i = 0; i < unit->variable_files.n; i++) {
        FILE *file = fopen(unit->variable_files.items[i], "re");
        if (file != NULL) {
            unit_parse(unit, file, unit_on_variable);
            fclose(file);
        }
    }
    for (size_t i = unit->variables.n; i > 0; i--) {
        char *name = unit->variables.items[i - 1];
        char *equals = strchr(name, '=');
        if (equals != NULL && unit_begins(name, "RLOCK")) {
            *equals = '\0';
            (void)setenv(name, equals + 1, /* overwrite= */ 0);
            *equals = '=';
        }
    }
}

static bool unit_is_number(const char *name)
{
    return name[strspn(name, "0123456789")] == '\0';
}

static bool unit_find_group(const char *name, gid_t *ret)
{
    const struct group *group = getgrnam(name);
    *ret = group != NULL ? group->gr_gid : (gid_t)strtoul(name, NULL, 10);
    return group != NULL || unit_is_number(name);
}

/* Returns NULL or an error message. */
static const char *unit_switch_user(const struct unit *unit)
{
    const char *name = unit_user(unit);
    const struct passwd *user =
        unit_is_number(name) ? getpwuid((uid_t)strtoul(name, NULL, 10)) : getpwnam(name);
    if (user == NULL) {
        return "there is no such user";
    }
    uid_t uid = user->pw_uid;
    if (uid == 0) {
        return NULL; /* this might be ExecReload=, which is not allowed to set its groups */
    }
    gid_t gid = user->pw_gid;
    bool has_groups = unit->group == NULL || unit_find_group(unit->group, &gid);
    gid_t *groups = alloc_zeroed(NGROUPS_MAX + unit->more_groups.n, sizeof(*groups));
    int n = NGROUPS_MAX;
    has_groups = has_groups && getgrouplist(user->pw_name, gid, groups, &n) >= 0;
    for (size_t i = 0; has_groups && i < unit->more_groups.n; i++) {
        has_groups = unit_find_group(unit->more_groups.items[i], &groups[n++]);
    }
    const char *error = NULL;
    if (!has_groups) {
        error = "one of its groups does not exist";
    } else if (setgroups((size_t)n, groups) != 0 || setgid(gid) != 0 || setuid(uid) != 0) {
        error = strerror(errno);
    }
    free(groups);
    return error;
}

struct unit *unit_enter(const char *name)
{
    if (geteuid() != 0 || access("/run/systemd/system", F_OK) != 0) {
        return NULL;
    }
    struct unit *unit = alloc_zeroed(1, sizeof(*unit));
    unit->name = name;
    unit_run_systemctl(unit, "show", unit_on_property);
    if (!unit->is_loaded) {
        unit_free(unit);
        return NULL;
    }
    if (unit_can_have_credentials()) {
        unit_run_systemctl(unit, "cat", unit_on_setting);
    }
    unit_set_variables(unit);
    (void)!chdir(unit->directory != NULL ? unit->directory : "/");
    const char *error = unit_switch_user(unit);
    /* No error, because systemd can know more users, such as those of DynamicUser=. */
    if (error != NULL) {
        log_warning("cannot check the permissions of the user %s of %s.service: %s",
                    unit_user(unit), name, error);
    }
    return unit;
}

void unit_free(struct unit *unit)
{
    if (unit == NULL) {
        return;
    }
    unit_drop_credentials(unit, /* is_fallback= */ false);
    unit_drop_credentials(unit, /* is_fallback= */ true);
    unit_list_deinit(&unit->more_groups);
    unit_list_deinit(&unit->variables);
    unit_list_deinit(&unit->variable_files);
    unit_list_deinit(&unit->hidden);
    unit_list_deinit(&unit->mounted);
    free(unit->user);
    free(unit->group);
    free(unit->directory);
    free(unit);
}

const char *unit_user(const struct unit *unit)
{
    return unit->user != NULL ? unit->user : "root";
}

/* --- paths ------------------------------------------------------------------------------------ */

static const struct unit_credential *unit_find_credential(const struct unit *unit, const char *path,
                                                          bool is_fallback)
{
    const struct unit_credential *credential = unit->last_credential;
    while (credential != NULL &&
           (credential->is_fallback != is_fallback || fnmatch(credential->pattern, path, 0) != 0)) {
        credential = credential->earlier;
    }
    return credential;
}

static struct unit_file unit_locate_credential(const struct unit *unit, const char *path)
{
    const struct unit_credential *loaded = unit_find_credential(unit, path, false);
    bool has_fallback = unit_find_credential(unit, path, true) != NULL;
    if (loaded == NULL) {
        return (struct unit_file){.view = has_fallback ? UNIT_UNKNOWN : UNIT_NO_CREDENTIAL};
    }
    if (loaded->source == NULL || (loaded->fd < 0 && has_fallback)) {
        return (struct unit_file){.view = UNIT_UNKNOWN};
    }
    return (struct unit_file){.view = UNIT_COPY, .origin = loaded->source, .fd = loaded->fd};
}

static bool unit_is_below(const char *path, const char *directory)
{
    size_t len = strlen(directory);
    return unit_begins(path, directory) && (path[len] == '/' || path[len] == '\0');
}

/* Returns the directory in the list that contains the path or its target, or NULL. The directory
 * can be a symbolic link, too, as /home is on Fedora CoreOS. */
static const char *unit_find_directory(const struct unit_list *list, const char *path)
{
    char real_path[PATH_MAX], real_directory[PATH_MAX];
    bool exists = realpath(path, real_path) != NULL;
    for (size_t i = 0; i < list->n; i++) {
        const char *directory = list->items[i] + strspn(list->items[i], "-+");
        if (unit_is_below(path, directory) ||
            (exists && realpath(directory, real_directory) != NULL &&
             unit_is_below(real_path, real_directory))) {
            return directory;
        }
    }
    return NULL;
}

struct unit_file unit_locate(const struct unit *unit, const char *path)
{
    if (secret_is_credential(path)) {
        return unit_locate_credential(unit, path);
    }
    if (unit_find_directory(&unit->mounted, path) != NULL) {
        return (struct unit_file){.view = UNIT_UNKNOWN};
    }
    const char *hidden = unit_find_directory(&unit->hidden, path);
    return (struct unit_file){.view = hidden != NULL ? UNIT_HIDDEN : UNIT_SAME, .origin = hidden};
}
