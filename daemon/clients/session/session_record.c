/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writes the members of a session that stay, and makes the session again.
 */

#include "daemon/clients/session/session_record.h"

#include "daemon/clients/peer/cmdline.h"
#include "daemon/clients/session/lifetime.h"

#include <string.h>

enum { SESSION_RECORD_DETACHED = -1 /* in place of grace_ms */ };

/* Ends the journal's record of a session with `until_exit`. Other records lack it. */
struct session_record_exit {
    int64_t uptime_s; /* from process_uptime_s(), while the session's process was watched */
};

static const struct record_field exit_fields[] = {
    RECORD_FIELD(struct session_record_exit, uptime_s),
};

void session_record_write(const struct session *session, struct buf *out)
{
    record_write_int(out, (int64_t)session->id);
    record_write_int(out, (int64_t)session->id); /* the format has the id twice */
    record_write_int(out, session->process.creds.pid);
    record_write_int(out, session->process.creds.uid);
    record_write_int(out, session->process.creds.gid);
    record_write_int(out, session->state == SESSION_DETACHED ? SESSION_RECORD_DETACHED
                                                             : session->grace_ms);
    record_write_bytes(out, session->token, strlen(session->token));
}

struct session *session_record_read(struct session_set *set, struct record_input *in)
{
    uint64_t id = (uint64_t)record_read_int(in);
    (void)record_read_int(in);
    struct creds creds = {.pid = (pid_t)record_read_int(in)};
    creds.uid = (uid_t)record_read_int(in);
    creds.gid = (gid_t)record_read_int(in);
    int64_t grace_ms = record_read_int(in);
    size_t token_len;
    const char *token = record_read_bytes(in, &token_len);
    in->is_bad |= token_len != 0 && token_len != SESSION_TOKEN_LEN;
    if (in->is_bad || session_find(set, id) != NULL) {
        return NULL;
    }
    struct process process;
    process_open(&process, set->users, &creds);
    struct session *session = session_new(set, id, &process);
    session->grace_ms = grace_ms;
    if (token_len > 0) {
        session_set_token(session, token);
    }
    set->last_session_id = set->last_session_id > id ? set->last_session_id : id;
    return session;
}

void session_record_await(struct session *session)
{
    if (session->grace_ms == SESSION_RECORD_DETACHED) {
        lifetime_begin(session, SESSION_DETACHED, -1);
    } else {
        lifetime_begin(session, SESSION_AWAY, -1);
        lifetime_watch(session, creds_open_death(-1, &session->process.creds));
    }
}

struct session *session_record_restore(struct session_set *set, struct record_input *in)
{
    struct session *session = session_record_read(set, in);
    if (session != NULL) {
        session->has_spoken = true;
        session_record_await(session);
        if (session->state != SESSION_DETACHED) {
            process_look_up(&session->process); /* before somebody asks for it */
        }
    }
    return session;
}

/* The process of any other session still runs when the next daemon starts, so that daemon can look
 * its command line up. */
bool session_record_write_durable(const struct session_set *set, uint64_t id, struct buf *out)
{
    const struct session *session = session_find_owner(set, id);
    if (session == NULL) {
        return false;
    }
    session_record_write(session, out);
    if (session->state == SESSION_DETACHED) {
        session_record_write_command(session, out);
    }
    record_write_int(out, 0);
    if (session->lasts_until_exit) {
        RECORD_WRITE(out, exit_fields, &(struct session_record_exit){process_uptime_s()});
    }
    return true;
}

void session_record_restore_durable(struct session_set *set, struct record_input *in)
{
    struct session_record_exit saved = {0};
    struct session *session = session_record_restore(set, in);
    session_record_read_commands(set, in);
    if (session == NULL || in->at == in->end) {
        return;
    }
    RECORD_READ(in, exit_fields, &saved);
    /* Another process can have got the pid while no daemon ran, as in a container that restarts.
     * That process never releases the locks, so the grace must end the session. */
    session->lasts_until_exit = !process_has_started_after(&session->process, saved.uptime_s);
}

bool session_record_exists(const struct session_set *set, uint64_t id)
{
    return session_find(set, id) != NULL;
}

bool session_record_is_detached(const struct session_set *set, uint64_t id)
{
    const struct session *session = session_find(set, id);
    return session != NULL && session->state == SESSION_DETACHED;
}

void session_record_finish(struct session_set *set)
{
    for (struct session *session = set->all; session != NULL; session = session->hh.next) {
        if (session->token[0] == '\0') { /* the last run was releasing its locks */
            session_give_up(session);
        } else if (session->state == SESSION_AWAY) {
            lifetime_cut_off(session);
        }
        session_end_idle(session);
    }
}

void session_record_write_command(const struct session *session, struct buf *out)
{
    struct cmdline *cmdline = session->process.cmdline;
    const char *text = cmdline != NULL ? cmdline_text(cmdline) : NULL;
    if (text != NULL) {
        record_write_int(out, (int64_t)session->id);
        record_write_bytes(out, text, strlen(text));
    }
}

void session_record_read_commands(struct session_set *set, struct record_input *in)
{
    int64_t id;
    while (in->at < in->end && (id = record_read_int(in)) != 0) {
        size_t len;
        struct session *session = session_find(set, (uint64_t)id);
        const char *text = record_read_bytes(in, &len);
        if (session != NULL && session->process.cmdline == NULL) {
            session->process.cmdline = cmdline_restore(text, len);
        }
    }
}
