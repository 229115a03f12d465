/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/admin/doctor_facts.h"

#include "proto/cli/admin/findings.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    DOCTOR_FACTS_LINE_CAP = 2048,
    DOCTOR_FACTS_HOSTS_LEN = 1600, /* of the named hosts; further ones are only counted */
    DOCTOR_FACTS_INSTANCE_LEN = 8,
};

const json_t *doctor_facts_daemon(const json_t *facts, size_t index)
{
    if (index == 0) {
        return json_object_get(facts, "server");
    }
    return json_array_get(json_object_get(facts, "others"), index - 1);
}

const json_t *doctor_facts_master(const json_t *facts, size_t index)
{
    if (index == 0) {
        return json_object_get(facts, "redis");
    }
    return json_array_get(json_object_get(facts, "more_masters"), index - 1);
}

bool doctor_facts_has_answered(const json_t *daemon)
{
    return reply_text(daemon, "error")[0] == '\0';
}

bool doctor_facts_have_same_host_name(const json_t *daemon, const json_t *other)
{
    const char *host = reply_text(daemon, "host");
    return host[0] != '\0' && strcmp(host, reply_text(other, "host")) == 0;
}

const char *doctor_facts_name(const json_t *facts, const json_t *daemon,
                              char ret[DOCTOR_FACTS_NAME_CAP])
{
    const json_t *other;
    for (size_t i = 0; (other = doctor_facts_daemon(facts, i)) != NULL; i++) {
        if (other != daemon && doctor_facts_have_same_host_name(daemon, other)) {
            snprintf(ret, DOCTOR_FACTS_NAME_CAP, "%s#%.*s", reply_text(daemon, "host"),
                     DOCTOR_FACTS_INSTANCE_LEN, reply_text(daemon, "instance"));
            return ret;
        }
    }
    return reply_daemon(daemon, ret);
}

/* A daemon that does not answer is on this host's list of hosts, so it counts as sharing. */
static bool doctor_facts_shares_locks(const json_t *facts, const json_t *daemon)
{
    const json_t *self = json_object_get(facts, "server");
    if (!doctor_facts_has_answered(daemon)) {
        return true;
    }
    return reply_int(daemon, "database", 0) == reply_int(self, "database", 0) &&
           strcmp(reply_text(daemon, "prefix"), reply_text(self, "prefix")) == 0;
}

/* --- text ------------------------------------------------------------------------------------- */

static const char *doctor_facts_version_text(const json_t *daemon)
{
    return doctor_facts_has_answered(daemon) ? reply_text(daemon, "version") : "no answer";
}

static void doctor_facts_print_others(const json_t *facts)
{
    char line[DOCTOR_FACTS_LINE_CAP] = "";
    char name[DOCTOR_FACTS_NAME_CAP];
    const json_t *daemon;
    size_t len = 0, n_more = 0, n_more_silent = 0;
    for (size_t i = 1; (daemon = doctor_facts_daemon(facts, i)) != NULL; i++) {
        if (!doctor_facts_shares_locks(facts, daemon)) {
            continue;
        }
        if (len < DOCTOR_FACTS_HOSTS_LEN) {
            len += (size_t)snprintf(line + len, sizeof(line) - len, "%s%s (%s)",
                                    len > 0 ? ", " : "", doctor_facts_name(facts, daemon, name),
                                    doctor_facts_version_text(daemon));
        } else {
            n_more++;
            n_more_silent += !doctor_facts_has_answered(daemon);
        }
    }
    if (n_more_silent > 0) {
        findings_print_line("shared", "with %s, and %zu more, of which %zu have not answered", line,
                            n_more, n_more_silent);
    } else if (n_more > 0) {
        findings_print_line("shared", "with %s, and %zu more", line, n_more);
    } else if (len > 0) {
        findings_print_line("shared", "with %s", line);
    }
}

void doctor_facts_print(const json_t *facts)
{
    const json_t *self = json_object_get(facts, "server");
    const json_t *redis = json_object_get(facts, "redis");
    char name[DOCTOR_FACTS_NAME_CAP];
    char prefix[DOCTOR_FACTS_LINE_CAP] = "no prefix";
    if (reply_text(self, "prefix")[0] != '\0') {
        snprintf(prefix, sizeof(prefix), "prefix \"%s\"", reply_text(self, "prefix"));
    }
    findings_print_line("host", "%s, rlockd %s", doctor_facts_name(facts, self, name),
                        reply_text(self, "version"));
    const char *address = reply_text(redis, "address");
    const char *version = reply_text(redis, "version");
    findings_print_line("redis", "%s, version %s, database %" PRId64 ", %s",
                        address[0] != '\0' ? address : "address unknown",
                        version[0] != '\0' ? version : "unknown", reply_int(self, "database", 0),
                        prefix);
    if (reply_text(redis, "data")[0] != '\0') {
        findings_print_line("locks", "%s: hosts that print the same name here exclude each other",
                            reply_text(redis, "data"));
    }
    doctor_facts_print_others(facts);
}

/* --- JSON ------------------------------------------------------------------------------------- */

/* Copies a member, or sets it to null if `from` does not have it. */
static void doctor_facts_copy(json_t *to, const json_t *from, const char *member)
{
    json_t *value = json_object_get(from, member);
    (void)json_object_set(to, member, value != NULL ? value : json_null());
}

static json_t *doctor_facts_daemon_json(const json_t *facts, const json_t *daemon)
{
    char name[DOCTOR_FACTS_NAME_CAP];
    json_t *object = json_pack("{s:s}", "name", doctor_facts_name(facts, daemon, name));
    doctor_facts_copy(object, daemon, "host");
    doctor_facts_copy(object, daemon, "instance");
    doctor_facts_copy(object, daemon, "version");
    doctor_facts_copy(object, daemon, "database");
    doctor_facts_copy(object, daemon, "prefix");
    return object;
}

static json_t *doctor_facts_redis_json(const json_t *redis)
{
    json_t *object = json_object();
    doctor_facts_copy(object, redis, "address");
    doctor_facts_copy(object, redis, "version");
    doctor_facts_copy(object, redis, "data");
    return object;
}

static json_t *doctor_facts_others_json(const json_t *facts)
{
    json_t *others = json_array();
    const json_t *daemon;
    for (size_t i = 1; (daemon = doctor_facts_daemon(facts, i)) != NULL; i++) {
        json_t *other = doctor_facts_daemon_json(facts, daemon);
        doctor_facts_copy(other, daemon, "error");
        (void)json_object_set_new(other, "shares_locks",
                                  json_boolean(doctor_facts_shares_locks(facts, daemon)));
        (void)json_array_append_new(others, other);
    }
    return others;
}

void doctor_facts_add_json(json_t *report, const json_t *facts)
{
    json_t *server = json_null();
    json_t *redis = json_null();
    if (facts != NULL) {
        server = doctor_facts_daemon_json(facts, json_object_get(facts, "server"));
        redis = doctor_facts_redis_json(json_object_get(facts, "redis"));
    }
    (void)json_object_set_new(report, "server", server);
    (void)json_object_set_new(report, "redis", redis);
    (void)json_object_set_new(report, "others", doctor_facts_others_json(facts));
}
