/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/config/service.h"

#include "daemon/base/alloc.h"
#include "daemon/base/log.h"
#include "daemon/config/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SERVICE_HOMES "/home /root /run/user"

enum { SERVICE_CREDENTIALS_SINCE = 247 }; /* the version of systemd */

struct service_list {
    char **items;
    size_t n;
};

struct service_credential {
    struct service_credential *earlier;
    char *pattern;       /* matches the paths at which the service finds the credential */
    char *source;        /* the file that systemd copies; NULL: the content is unknown */
    int fd;              /* of `source`; -1: there is no such file */
    bool is_fallback;    /* it counts only if LoadCredential= finds no file */
    bool is_placeholder; /* the fallback of the shipped unit, which is an empty line */
};

struct service {
    const char *name;
    bool is_loaded;
    char *user, *group, *directory; /* NULL: the default */
    struct service_list more_groups;
    struct service_list variables;      /* NAME=VALUE; a later one overrides an earlier one */
    struct service_list variable_files; /* they override `variables` */
    struct service_list missing_files;  /* required files with variables */
    struct service_list closed;         /* directories that the service cannot enter */
    struct service_list emptied;        /* directories in which it sees only what is `mounted` */
    struct service_list mounted;
    struct service_credential *last_credential;
};

static bool service_begins(const char *text, const char *begin)
{
    return strncmp(text, begin, strlen(begin)) == 0;
}

static void service_list_add(struct service_list *list, const char *text, size_t len)
{
    list->items = alloc_resize(list->items, (list->n + 1) * sizeof(*list->items));
    list->items[list->n++] = alloc_copy(text, len);
}

static void service_list_deinit(struct service_list *list)
{
    for (size_t i = 0; i < list->n; i++) {
        secret_free(list->items[i]); /* a variable can contain a password */
    }
    free(list->items);
}

/* --- reading the settings --------------------------------------------------------------------- */

/* Adds the words of a list as `systemctl show` prints it: a "b c\n\"d\"". */
static void service_list_add_words(struct service_list *list, const char *text)
{
    char *word = alloc_zeroed(strlen(text) + 1, 1);
    while (*text != '\0') {
        bool is_quoted = *text == '"';
        size_t len = 0;
        for (text += is_quoted; *text != '\0' && *text != (is_quoted ? '"' : ' '); text++) {
            if (is_quoted && service_begins(text, "\\n")) {
                word[len++] = '\n';
                text++;
            } else if (is_quoted && text[0] == '\\' && text[1] != '\0') {
                word[len++] = *++text;
            } else {
                word[len++] = *text;
            }
        }
        service_list_add(list, word, len);
        text += *text == '"';
        text += strspn(text, " ");
    }
    secret_free(word);
}

/* Adds the destination of each SOURCE:DESTINATION:OPTIONS. */
static void service_add_mounts(struct service *service, char *mounts)
{
    while (mounts != NULL) {
        const char *colon = strchr(strsep(&mounts, " "), ':');
        if (colon != NULL) {
            service_list_add(&service->mounted, colon + 1, strcspn(colon + 1, ":"));
        }
    }
}

/* The value is like "/etc/default/rlockd* (ignore_errors=no)". */
static void service_add_variable_files(struct service *service, char *value)
{
    char *blank = strrchr(value, ' ');
    if (blank == NULL) {
        return;
    }
    *blank = '\0';
    glob_t found = {0};
    if (glob(value, 0, NULL, &found) != 0 && strcmp(blank + 1, "(ignore_errors=no)") == 0) {
        service_list_add(&service->missing_files, value, strlen(value));
    }
    for (size_t i = 0; i < found.gl_pathc; i++) {
        service_list_add(&service->variable_files, found.gl_pathv[i], strlen(found.gl_pathv[i]));
    }
    globfree(&found);
}

static void service_warn_of_other_file(const struct service *service, const char *command)
{
    char *file = alloc_printf("/etc/rlockd/%s.conf ", service->name);
    if (strstr(command, file) == NULL) {
        log_warning("the ExecStart= of %s.service does not name the file that is being checked",
                    service->name);
    }
    free(file);
}

static void service_on_property(struct service *service, const char *key, char *value)
{
    if (value[0] == '\0') {
        return;
    }
    if (strcmp(key, "LoadState") == 0) {
        service->is_loaded = strcmp(value, "loaded") == 0;
    } else if (strcmp(key, "NeedDaemonReload") == 0 && strcmp(value, "yes") == 0) {
        log_warning("%s.service has changed: first run `systemctl daemon-reload`", service->name);
    } else if (strcmp(key, "User") == 0) {
        service->user = alloc_copy(value, strlen(value));
    } else if (strcmp(key, "Group") == 0) {
        service->group = alloc_copy(value, strlen(value));
    } else if (strcmp(key, "SupplementaryGroups") == 0) {
        service_list_add_words(&service->more_groups, value);
    } else if (strcmp(key, "WorkingDirectory") == 0) {
        service->directory = alloc_printf("%s", value + strspn(value, "!"));
    } else if (strcmp(key, "Environment") == 0) {
        service_list_add_words(&service->variables, value);
    } else if (strcmp(key, "EnvironmentFiles") == 0) {
        service_add_variable_files(service, value);
    } else if (strcmp(key, "ExecStart") == 0) {
        service_warn_of_other_file(service, value);
    } else if (strcmp(key, "ProtectHome") == 0 && strcmp(value, "yes") == 0) {
        service_list_add_words(&service->closed, SERVICE_HOMES);
    } else if (strcmp(key, "ProtectHome") == 0 && strcmp(value, "tmpfs") == 0) {
        service_list_add_words(&service->emptied, SERVICE_HOMES);
    } else if (strcmp(key, "PrivateTmp") == 0) {
        service_list_add_words(&service->emptied, strcmp(value, "no") != 0 ? "/tmp /var/tmp" : "");
    } else if (strcmp(key, "InaccessiblePaths") == 0) {
        service_list_add_words(&service->closed, value);
    } else if (strcmp(key, "BindPaths") == 0 || strcmp(key, "BindReadOnlyPaths") == 0) {
        service_add_mounts(service, value);
    }
}

static void service_on_variable(struct service *service, const char *key, char *value)
{
    char *variable = alloc_printf("%s=%s", key, value);
    service_list_add(&service->variables, variable, strlen(variable));
    secret_free(variable);
}

static void service_drop_credentials(struct service *service, bool is_fallback)
{
    for (struct service_credential **at = &service->last_credential; *at != NULL;) {
        struct service_credential *credential = *at;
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
static char *service_find_source(const struct service *service, const char *path)
{
    struct stat st;
    const char *name = strstr(path, "%N");
    char *source = name != NULL
                       ? alloc_printf("%.*s%s%s", (int)(name - path), path, service->name, name + 2)
                       : alloc_copy(path, strlen(path));
    if (source[0] != '/' || strchr(source, '%') != NULL ||
        (stat(source, &st) == 0 && !S_ISREG(st.st_mode))) {
        free(source);
        return NULL;
    }
    return source;
}

/* Handles a line of the unit's files, because `systemctl show` does not print credentials. */
static void service_on_setting(struct service *service, const char *key, char *value)
{
    bool is_fallback = service_begins(key, "SetCredential") || strcmp(key, "ImportCredential") == 0;
    if (!is_fallback && !service_begins(key, "LoadCredential")) {
        return;
    }
    if (value[0] == '\0') {
        service_drop_credentials(service, is_fallback);
        return;
    }
    const char *id = strsep(&value, ":");
    struct service_credential *credential = alloc_zeroed(1, sizeof(*credential));
    if (value != NULL && strcmp(key, "LoadCredential") == 0) {
        credential->source = service_find_source(service, value);
    }
    bool is_file = credential->source != NULL;
    /* The files of a directory become the credentials ID_NAME. */
    credential->pattern = alloc_printf(SECRET_CREDENTIALS "%s.service/%s%s", service->name, id,
                                       is_file || is_fallback ? "" : "*");
    credential->fd = is_file ? open(credential->source, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    credential->is_fallback = is_fallback;
    credential->is_placeholder = value != NULL && strcmp(value, "\\n") == 0;
    credential->earlier = service->last_credential;
    service->last_credential = credential;
}

static char *service_trim(char *text)
{
    size_t len = strlen(text);
    while (len > 0 && strchr(" \t\r\n", text[len - 1]) != NULL) {
        text[--len] = '\0';
    }
    return text + strspn(text, " \t");
}

typedef void service_line_fn(struct service *service, const char *key, char *value);

/* Passes each line KEY=VALUE to the function. A backslash at its end continues a line. */
static void service_parse(struct service *service, FILE *file, service_line_fn *on_line)
{
    char *text = NULL;
    size_t cap = 0;
    char *rest = getdelim(&text, &cap, '\0', file) >= 0 ? text : NULL;
    for (char *at = rest; at != NULL && (at = strstr(at, "\\\n")) != NULL;) {
        memmove(at, at + 2, strlen(at + 2) + 1);
    }
    while (rest != NULL) {
        char *value = strsep(&rest, "\n");
        char *key = strsep(&value, "=");
        if (value != NULL) {
            on_line(service, service_trim(key), service_trim(value));
        }
    }
    free(text);
}

static void service_run_systemctl(struct service *service, const char *verb,
                                  service_line_fn *on_line)
{
    char *command =
        alloc_printf("SYSTEMD_COLORS=0 systemctl %s %s.service 2>/dev/null", verb, service->name);
    FILE *output = popen(command, "re");
    if (output != NULL) {
        service_parse(service, output, on_line);
        pclose(output);
    }
    free(command);
}

static bool service_can_have_credentials(void)
{
    char version[16] = "";
    FILE *output = popen("SYSTEMD_COLORS=0 systemctl --version 2>/dev/null", "re");
    if (output != NULL) {
        (void)!fscanf(output, "systemd %15s", version);
        pclose(output);
    }
    return strtol(version, NULL, 10) >= SERVICE_CREDENTIALS_SINCE;
}

/* --- applying the settings -------------------------------------------------------------------- */

/* The caller's own variables have priority, so that a value can be tried on the command line. */
static void service_set_variables(struct service *service)
{
    for (size_t i = 0; i < service->variable_files.n; i++) {
        FILE *file = fopen(service->variable_files.items[i], "re");
        if (file != NULL) {
            service_parse(service, file, service_on_variable);
            fclose(file);
        }
    }
    for (size_t i = service->variables.n; i > 0; i--) {
        char *name = service->variables.items[i - 1];
        char *equals = strchr(name, '=');
        if (equals != NULL && service_begins(name, "RLOCK")) {
            *equals = '\0';
            (void)setenv(name, equals + 1, /* overwrite= */ 0);
            *equals = '=';
        }
    }
}

static bool service_is_number(const char *name)
{
    return name[strspn(name, "0123456789")] == '\0';
}

static bool service_find_group(const char *name, gid_t *ret)
{
    const struct group *group = getgrnam(name);
    *ret = group != NULL ? group->gr_gid : (gid_t)strtoul(name, NULL, 10);
    return group != NULL || service_is_number(name);
}

/* Returns NULL or an error message. */
static const char *service_switch_user(const struct service *service)
{
    const char *name = service_user(service);
    const struct passwd *user =
        service_is_number(name) ? getpwuid((uid_t)strtoul(name, NULL, 10)) : getpwnam(name);
    if (user == NULL) {
        return "there is no such user";
    }
    uid_t uid = user->pw_uid;
    if (uid == 0) {
        return NULL; /* this might be ExecReload=, which is not allowed to set its groups */
    }
    gid_t gid = user->pw_gid;
    bool has_groups = service->group == NULL || service_find_group(service->group, &gid);
    gid_t *groups = alloc_zeroed(NGROUPS_MAX + service->more_groups.n, sizeof(*groups));
    int n = NGROUPS_MAX;
    has_groups = has_groups && getgrouplist(user->pw_name, gid, groups, &n) >= 0;
    for (size_t i = 0; has_groups && i < service->more_groups.n; i++) {
        has_groups = service_find_group(service->more_groups.items[i], &groups[n++]);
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

struct service *service_enter(const char *name)
{
    if (geteuid() != 0 || access("/run/systemd/system", F_OK) != 0) {
        return NULL;
    }
    struct service *service = alloc_zeroed(1, sizeof(*service));
    service->name = name;
    service_run_systemctl(service, "show", service_on_property);
    if (!service->is_loaded) {
        service_free(service);
        return NULL;
    }
    if (service_can_have_credentials()) {
        service_run_systemctl(service, "cat", service_on_setting);
    }
    service_set_variables(service);
    (void)!chdir(service->directory != NULL ? service->directory : "/");
    const char *error = service_switch_user(service);
    /* No error, because systemd can know more users, such as those of DynamicUser=. */
    if (error != NULL) {
        log_warning("cannot check the permissions of the user %s of %s.service: %s",
                    service_user(service), name, error);
    }
    return service;
}

void service_free(struct service *service)
{
    if (service == NULL) {
        return;
    }
    service_drop_credentials(service, /* is_fallback= */ false);
    service_drop_credentials(service, /* is_fallback= */ true);
    service_list_deinit(&service->more_groups);
    service_list_deinit(&service->variables);
    service_list_deinit(&service->variable_files);
    service_list_deinit(&service->missing_files);
    service_list_deinit(&service->closed);
    service_list_deinit(&service->emptied);
    service_list_deinit(&service->mounted);
    free(service->user);
    free(service->group);
    free(service->directory);
    free(service);
}

const char *service_user(const struct service *service)
{
    return service->user != NULL ? service->user : "root";
}

/* --- paths ------------------------------------------------------------------------------------ */

static const struct service_credential *service_find_credential(const struct service *service,
                                                                const char *path, bool is_fallback)
{
    const struct service_credential *credential = service->last_credential;
    while (credential != NULL &&
           (credential->is_fallback != is_fallback || fnmatch(credential->pattern, path, 0) != 0)) {
        credential = credential->earlier;
    }
    return credential;
}

static struct service_file service_locate_credential(const struct service *service,
                                                     const char *path)
{
    const struct service_credential *loaded = service_find_credential(service, path, false);
    const struct service_credential *fallback = service_find_credential(service, path, true);
    bool has_fallback = fallback != NULL && !fallback->is_placeholder;
    if (loaded == NULL) {
        return (struct service_file){.view =
                                         has_fallback ? SERVICE_UNKNOWN : SERVICE_NO_CREDENTIAL};
    }
    if (loaded->source == NULL || (loaded->fd < 0 && has_fallback)) {
        return (struct service_file){.view = SERVICE_UNKNOWN};
    }
    return (struct service_file){.view = SERVICE_COPY,
                                 .origin = loaded->source,
                                 .fd = loaded->fd,
                                 .hides_fallback = has_fallback};
}

const char *service_find_missing_file(const struct service *service)
{
    for (const struct service_credential *at = service->last_credential; at != NULL;
         at = at->earlier) {
        bool is_required = service_find_credential(service, at->pattern, false) == at &&
                           service_find_credential(service, at->pattern, true) == NULL;
        if (is_required && at->source != NULL && at->fd < 0) {
            return at->source;
        }
    }
    return service->missing_files.n > 0 ? service->missing_files.items[0] : NULL;
}

static bool service_is_below(const char *path, const char *directory)
{
    size_t len = strlen(directory);
    return service_begins(path, directory) && (path[len] == '/' || path[len] == '\0');
}

/* Returns the directory in the list that contains the path or its target, or NULL. The directory
 * can be a symbolic link, too, as /home is on Fedora CoreOS. */
static const char *service_find_directory(const struct service_list *list, const char *path)
{
    char real_path[PATH_MAX], real_directory[PATH_MAX];
    bool exists = realpath(path, real_path) != NULL;
    for (size_t i = 0; i < list->n; i++) {
        const char *directory = list->items[i] + strspn(list->items[i], "-+");
        if (service_is_below(path, directory) ||
            (exists && realpath(directory, real_directory) != NULL &&
             service_is_below(real_path, real_directory))) {
            return directory;
        }
    }
    return NULL;
}

struct service_file service_locate(const struct service *service, const char *path)
{
    if (secret_is_credential(path)) {
        return service_locate_credential(service, path);
    }
    const char *hidden = service_find_directory(&service->closed, path);
    if (hidden != NULL) {
        return (struct service_file){.view = SERVICE_HIDDEN, .origin = hidden};
    }
    if (service_find_directory(&service->mounted, path) != NULL) {
        return (struct service_file){.view = SERVICE_UNKNOWN};
    }
    hidden = service_find_directory(&service->emptied, path);
    return (struct service_file){.view = hidden != NULL ? SERVICE_HIDDEN : SERVICE_SAME,
                                 .origin = hidden};
}
