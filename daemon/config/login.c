/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/config/login.h"

#include "daemon/base/alloc.h"
#include "daemon/config/container.h"
#include "daemon/config/reading.h"
#include "daemon/config/secret.h"

#include <ctype.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOGIN_CREDENTIAL "redis-password"  /* see rlockd.service */
#define LOGIN_MOUNT "/run/secrets/rlockd/" /* see kubernetes.yaml */
#define LOGIN_MOUNTED_FILE LOGIN_MOUNT "password"
#define LOGIN_FOR_ROOT "chown the file to root, and chmod 600"

enum { LOGIN_REMEDY_CAP = 2 * CONFIG_SERVICE_CAP };

/* --- warnings --------------------------------------------------------------------------------- */

/* Warns if other users can read the file, and lets `rlock doctor` repeat that check. */
static void login_check_readers(struct config_reading *reading, const char *path,
                                const char *remedy)
{
    struct advice *advice = &reading->config->advice;
    for (size_t i = 0; i < advice->n_secrets; i++) {
        if (strcmp(advice->secrets[i].path, path) == 0) {
            return;
        }
    }
    if (secret_is_exposed(path, config_is_daemon_user(reading), advice->socket_group)) {
        config_warn((struct config_place){.path = path},
                    "other users can read the password in this file: %s", remedy);
    }
    if (advice->n_secrets < ADVICE_MAX) {
        advice->secrets[advice->n_secrets++] = (struct advice_secret){
            .path = alloc_copy(path, strlen(path)),
            .remedy = alloc_copy(remedy, strlen(remedy)),
        };
    }
}

/* Returns what was probably typed into the file by mistake, or NULL. It is no error, because Redis
 * allows any text as a password. */
static const char *login_find_slip(const char *password)
{
    size_t len = strlen(password);
    unsigned char first = (unsigned char)password[0], last = (unsigned char)password[len - 1];
    if (strchr(password, '\n') != NULL) {
        return "has several lines, which all count";
    }
    if (isspace(first) || isspace(last)) {
        return "begins or ends with white space, which counts as part of it";
    }
    if (len > 1 && first == last && (first == '"' || first == '\'')) {
        return "is in quotes, which count as part of it";
    }
    if (first == '$' && config_has_variable(password)) {
        return "seems to be a variable, such as ${NAME}: rlockd does not expand variables, and "
               "uses the text as it is";
    }
    return NULL;
}

/* --- the URL ---------------------------------------------------------------------------------- */

/* Whether the URL's user or password is used instead of `option`, whose value is `own`. The option
 * has priority, unless a file sets it and a variable sets the URL. */
static bool login_is_url_preferred(const struct config_reading *reading, enum option_name option,
                                   const char *own)
{
    return own == NULL ||
           (reading->given[OPTION_IS_redis_url].is_variable && !reading->given[option].is_variable);
}

static void login_check_url_file(struct config_reading *reading, struct config_place place)
{
    char remedy[LOGIN_REMEDY_CAP] = SECRET_FOR_DAEMON;
    struct stat st;
    if (reading->default_password_file != NULL) {
        snprintf(remedy, sizeof(remedy), "move the password to %s, and restart the daemon",
                 reading->default_password_file);
    }
    if (stat(place.path, &st) == 0 && (st.st_mode & S_IRWXO) != 0) {
        config_fault(reading, place,
                     "[redis] url: must not contain a password in a file that others can read (%s)",
                     remedy);
    } else {
        login_check_readers(reading, place.path, remedy);
    }
}

void login_apply_url(struct config_reading *reading, struct url *url)
{
    struct config_redis *redis = &reading->config->redis;
    struct config_place place = reading->given[OPTION_IS_redis_url];
    if (url->password != NULL && !place.is_variable) {
        login_check_url_file(reading, place);
    }
    if (url->username != NULL &&
        login_is_url_preferred(reading, OPTION_IS_redis_username, redis->username)) {
        free(redis->username);
        redis->username = url->username;
        url->username = NULL;
        reading->given[OPTION_IS_redis_username] = place;
    }
    if (url->password != NULL &&
        login_is_url_preferred(reading, OPTION_IS_redis_password_file, redis->password_file)) {
        redis->password = url->password;
        url->password = NULL;
        if (redis->password_file != NULL) {
            free(redis->password_file);
            redis->password_file = NULL;
            reading->given[OPTION_IS_redis_password_file] = place;
        }
    }
}

/* --- password_file ---------------------------------------------------------------------------- */

/* Stands for a password that only the daemon can read, in a check. */
static char *login_make_placeholder(void)
{
    return alloc_copy("?", 1);
}

static bool login_is_default_file(const struct config_reading *reading, const char *path)
{
    return reading->default_password_file != NULL &&
           strcmp(path, reading->default_password_file) == 0;
}

static bool login_is_default_mounted(const struct config_reading *reading)
{
    return login_is_default_file(reading, LOGIN_MOUNTED_FILE);
}

/* Returns the password in the file that the option names, or NULL. */
static char *login_load_option(struct config_reading *reading, enum option_name option)
{
    const char *path = config_text(reading, option), *section = config_options[option].section;
    struct config_place place = reading->given[option];
    if (path == NULL) {
        return NULL;
    }
    struct service_file file = config_locate_option(reading, option);
    bool is_copy = file.view == SERVICE_COPY;
    if (!is_copy && file.view != SERVICE_SAME) {
        return login_make_placeholder();
    }
    char *password = NULL;
    const char *fault = is_copy ? secret_read_fd(file.fd, &password) : secret_read(path, &password);
    if (fault == NULL) {
        login_check_readers(reading, is_copy ? file.origin : path,
                            is_copy ? LOGIN_FOR_ROOT : secret_find_remedy());
        const char *slip = login_find_slip(password);
        if (slip != NULL) {
            config_advise(reading, place, "[%s] password_file: the password %s", section, slip);
        }
    } else if (is_copy) {
        config_fault(reading, place, "[%s] password_file: %s; systemd copies it from %s", section,
                     fault, file.origin);
    } else if (option == OPTION_IS_redis_password_file && login_is_default_file(reading, path) &&
               !login_is_default_mounted(reading)) {
        config_fault(reading, place,
                     "[redis] password_file: remove this option, because the service gets that "
                     "file from systemd, and uses it by default; for a token that rotates, name "
                     "another file");
    } else {
        config_fault(reading, place, "[%s] password_file: %s", section, fault);
    }
    return password;
}

/* --- the default password --------------------------------------------------------------------- */

char *login_find_default_file(const char *directory, const char *service_name)
{
    char *path = alloc_printf("%s/%s.password", directory, service_name);
    if (container_is_detected() && access(path, F_OK) != 0 && access(LOGIN_MOUNT, F_OK) == 0) {
        free(path);
        return alloc_copy(LOGIN_MOUNTED_FILE, strlen(LOGIN_MOUNTED_FILE));
    }
    return path;
}

/* Writes the path at which the daemon gets the default password from systemd. Returns false if it
 * gets none. */
static bool login_find_credential(const struct config_reading *reading, char ret[PATH_MAX])
{
    if (reading->service != NULL) {
        snprintf(ret, PATH_MAX, SECRET_CREDENTIALS "%s.service/" LOGIN_CREDENTIAL,
                 reading->service_name);
        return service_locate(reading->service, ret).view != SERVICE_NO_CREDENTIAL;
    }
    const char *directory = getenv("CREDENTIALS_DIRECTORY");
    if (directory == NULL) {
        return false;
    }
    snprintf(ret, PATH_MAX, "%s/" LOGIN_CREDENTIAL, directory);
    return access(ret, F_OK) == 0;
}

/* Like secret_read_default(), but a missing or empty file is no fault, and leaves *ret NULL. */
static const char *login_read_default(struct config_reading *reading, const char *path, char **ret)
{
    struct service_file file = {.view = SERVICE_SAME};
    const char *fault = NULL;
    if (reading->service != NULL) {
        file = service_locate(reading->service, path);
    }
    if (file.view == SERVICE_UNKNOWN) {
        *ret = login_make_placeholder();
    } else if (file.view == SERVICE_COPY) {
        fault = file.fd >= 0 ? secret_read_fd(file.fd, ret) : NULL;
        login_check_readers(reading, file.origin, LOGIN_FOR_ROOT);
        if (fault == secret_empty && file.hides_fallback) {
            config_warn((struct config_place){.path = file.origin},
                        "remove this empty file, because it hides the password that the unit sets");
        }
    } else {
        fault = secret_read_default(path, ret);
    }
    return fault != secret_empty ? fault : NULL;
}

/* Returns the default password, or NULL. Nothing here is an error, because the file might be a
 * leftover on a host that needs no password. */
static char *login_load_default(struct config_reading *reading, const char *path)
{
    const char *source = reading->default_password_file;
    struct config_place place = {.path = source != NULL ? source : path};
    char *password = NULL;
    const char *fault = login_read_default(reading, path, &password);
    bool is_mounted = strcmp(path, LOGIN_MOUNTED_FILE) == 0;
    /* In a container, a check usually runs as the daemon's user. */
    if (fault != NULL && !config_is_daemon_user(reading) && !is_mounted) {
        return login_make_placeholder();
    }
    if (fault != NULL) {
        config_advise(reading, place, "is not used; the path of a password %s", fault);
        return NULL;
    }
    const char *slip = password != NULL ? login_find_slip(password) : NULL;
    if (slip != NULL) {
        config_advise(reading, place, "the password %s", slip);
    }
    return password;
}

static void login_use_mounted_file(struct config_reading *reading)
{
    struct config_redis *redis = &reading->config->redis;
    redis->password_file = alloc_copy(LOGIN_MOUNTED_FILE, strlen(LOGIN_MOUNTED_FILE));
    redis->password = login_load_default(reading, LOGIN_MOUNTED_FILE);
    redis->is_password_default = true;
    reading->derived[OPTION_IS_redis_password_file] = "default in a container with that directory";
    login_check_readers(reading, LOGIN_MOUNTED_FILE, secret_find_remedy());
}

/* Remembers systemd's copy of the default password, if a login uses it. */
static void login_note_credential(struct config_reading *reading, const char *credential)
{
    struct config *config = reading->config;
    const char *of_redis = config->redis.password_file;
    const char *of_sentinels = config->sentinel.password_file;
    if (config->redis.is_password_default ||
        (of_redis != NULL && strcmp(of_redis, credential) == 0) ||
        (of_sentinels != NULL && strcmp(of_sentinels, credential) == 0)) {
        config->password_source.copy = alloc_copy(credential, strlen(credential));
        config->password_source.has_existed = access(reading->default_password_file, F_OK) == 0;
    }
}

/* The time of the last status change counts, because `mv` and `cp -p` keep an old mtime. */
static bool login_is_newer(const struct stat *file, const struct stat *copy)
{
    if (file->st_ctim.tv_sec != copy->st_mtim.tv_sec) {
        return file->st_ctim.tv_sec > copy->st_mtim.tv_sec;
    }
    return file->st_ctim.tv_nsec > copy->st_mtim.tv_nsec;
}

bool login_is_source_modified(const struct config_password_source *source)
{
    struct stat copy, link, target;
    if (source->copy == NULL || stat(source->copy, &copy) != 0) {
        return false;
    }
    if (lstat(source->path, &link) != 0) {
        return source->has_existed;
    }
    return login_is_newer(&link, &copy) ||
           (stat(source->path, &target) == 0 && login_is_newer(&target, &copy));
}

void login_load_passwords(struct config_reading *reading)
{
    struct config_redis *redis = &reading->config->redis;
    const char *source = reading->default_password_file;
    char credential[PATH_MAX];
    bool has_credential = login_find_credential(reading, credential);
    if (redis->password_file != NULL) {
        redis->password = login_load_option(reading, OPTION_IS_redis_password_file);
    } else if (redis->password == NULL && !has_credential && login_is_default_mounted(reading)) {
        login_use_mounted_file(reading);
    } else if (redis->password == NULL && (has_credential || source != NULL)) {
        redis->password = login_load_default(reading, has_credential ? credential : source);
        redis->is_password_default = true;
        if (redis->password != NULL) {
            reading->derived[OPTION_IS_redis_password_file] =
                "default, so the service's password file is used";
        }
    }
    reading->config->sentinel.password =
        login_load_option(reading, OPTION_IS_sentinel_password_file);
    if (source == NULL || reading->n_faults > 0) { /* an error can have other advice */
        return;
    }
    /* An unused file can still contain the right password. A mounted file is left out, because the
     * manual advises a private copy if its mode cannot be chosen. */
    if (has_credential) {
        login_check_readers(reading, source, LOGIN_FOR_ROOT);
        login_note_credential(reading, credential);
    } else if (!login_is_default_mounted(reading)) {
        login_check_readers(reading, source,
                            config_is_daemon_user(reading) ? SECRET_FOR_DAEMON : "chmod 600");
    }
}

void login_check_username(struct config_reading *reading)
{
    const struct config_redis *redis = &reading->config->redis;
    struct config_place user = reading->given[OPTION_IS_redis_username];
    struct config_place url = reading->given[OPTION_IS_redis_url];
    const char *source = reading->default_password_file, *remedy = "";
    if (redis->username == NULL || redis->password != NULL || reading->n_faults > 0) {
        return;
    }
    /* Lettuce, redis-rb and Symfony read the text in redis://text@host as a password. */
    if (user.path == url.path && user.line == url.line) {
        remedy = "; a password without a user is written redis://:password@host";
    }
    bool is_read_once = source != NULL && !login_is_default_mounted(reading);
    const char *for_tokens = is_read_once ? ", or password_file for a token that rotates" : "";
    config_fault(reading,
                 config_conflict(reading, OPTION_IS_redis_username, OPTION_IS_redis_password_file),
                 "[redis] username: requires a password (%s)%s%s",
                 source != NULL ? source : "password_file", for_tokens, remedy);
}
