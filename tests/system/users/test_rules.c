/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the rules of [acl], each with clients of real users and groups. All tests need root.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_rules_suite(void);

enum { SOME_GROUP = 65001, OTHER_GROUP = 65002 };

/* A client of the other user, with one more group. */
static struct client *rules_client_in(gid_t group)
{
    other_user_join(group);
    return scene_client_as(OTHER_USER);
}

static void rules_write(const char *lines)
{
    char extra[512];
    snprintf(extra, sizeof(extra), "[acl]\n%s\n", lines);
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), extra);
}

/* Sets these lines of [acl], and no others. */
static void rules_set(const char *lines)
{
    rules_write(lines);
    rlockd_reload(scene.rlockd);
}

static void rules_expect_denied(struct client *client, const char *method, const char *key)
{
    int id = client_ask(client, method, "{'key':'%s'}", key);
    const json_t *data = client_expect_error(client, id, 6, "denied");
    ck_assert_str_eq(member_text(data, "key"), key);
    ck_assert_str_eq(member_text(data, "why"), "acl");
}

static void rules_may_lock(struct client *client, const char *key)
{
    (void)client_lock(client, key);
    client_call(client, "unlock", "{'key':'%s'}", key);
}

/* --- who -------------------------------------------------------------------------------------- */

/* WHO, and whether it includes the other user in SOME_GROUP, the same user in OTHER_GROUP, and the
 * third user. 65534 is the number of the user nobody, and of its group. */
static const struct {
    const char *who;
    bool some, other, third;
} rules_whos[] = {
    {"*", true, true, true},        {"nobody", true, true, false},  {"65534", true, true, false},
    {"65533", false, false, true},  {"root", false, false, false},  {"@65534", true, true, false},
    {"@65001", true, false, false}, {"@65002", false, true, false}, {"@65533", false, false, true},
    {"@0", false, false, false},
};

START_TEST(test_who)
{
    struct client *clients[] = {rules_client_in(SOME_GROUP), rules_client_in(OTHER_GROUP),
                                scene_client_as(THIRD_USER)};
    bool may[] = {rules_whos[_i].some, rules_whos[_i].other, rules_whos[_i].third};
    char line[64];
    snprintf(line, sizeof(line), "allow = %s k", rules_whos[_i].who);
    rules_set(line);
    for (size_t i = 0; i < 3; i++) {
        if (may[i]) {
            rules_may_lock(clients[i], "k");
        } else {
            rules_expect_denied(clients[i], "lock", "k");
        }
        rules_expect_denied(clients[i], "lock", "other");
    }
    rules_may_lock(scene_client(), "other"); /* root may all the same */
}
END_TEST

START_TEST(test_admins)
{
    char line[64];
    snprintf(line, sizeof(line), "admin = %s", rules_whos[_i].who);
    rules_set(line);
    struct client *clients[] = {rules_client_in(SOME_GROUP), rules_client_in(OTHER_GROUP),
                                scene_client_as(THIRD_USER)};
    bool may[] = {rules_whos[_i].some, rules_whos[_i].other, rules_whos[_i].third};
    struct client *holder = scene_client();
    for (size_t i = 0; i < 3; i++) {
        (void)client_lock(holder, "k");
        if (may[i]) {
            client_call(clients[i], "force_unlock", "{'key':'k'}");
            client_expect_notice(holder, "lost");
        } else {
            rules_expect_denied(clients[i], "force_unlock", "k");
            client_call(holder, "unlock", "{'key':'k'}");
        }
    }
}
END_TEST

/* --- what it means ---------------------------------------------------------------------------- */

/* Such a request leaves nothing behind, and Redis is not asked for the lock. */
START_TEST(test_denied)
{
    rules_set("allow = nobody mine/*");
    struct client *client = scene_client_as(OTHER_USER);
    rules_expect_denied(client, "lock", "k");
    rules_expect_denied(client, "try_lock", "k");
    rules_expect_denied(client, "inspect", "k");
    client_tell(client, "lock", "{'key':'k'}"); /* takes nothing anyway */
    client_expect_nothing(client);
    ck_assert_int_eq(scene_stat("attempts"), 0);
    ck_assert_int_eq(scene_stat("keys"), 0);
    ck_assert(rlockd_log_has(scene.rlockd, "try_lock denied key=\"k\" uid=65534 pid="));
    client_send(client, "[{'jsonrpc':'2.0','id':1,'method':'lock','params':{'key':'k'}},"
                        "{'jsonrpc':'2.0','id':2,'method':'unlock','params':{'key':'k'}}]");
    ck_assert_uint_eq(json_array_size(client_message(client)), 2);
}
END_TEST

static size_t rules_n_listed(struct client *client)
{
    return json_array_size(json_object_get(client_query(client, "list"), "locks"));
}

START_TEST(test_one_sees_what_one_may_lock)
{
    struct client *root = scene_client(), *other, *admin;
    rules_set("allow = nobody a*\nadmin = 65533");
    other = scene_client_as(OTHER_USER);
    admin = scene_client_as(THIRD_USER);
    (void)client_lock(root, "a1");
    (void)client_lock(root, "a2");
    (void)client_lock(root, "b");
    ck_assert_uint_eq(rules_n_listed(root), 3);
    ck_assert_uint_eq(rules_n_listed(other), 2);
    ck_assert_uint_eq(rules_n_listed(admin), 3);
    ck_assert(member_is(client_call(other, "inspect", "{'key':'a1'}"), "state", "held"));
    rules_expect_denied(other, "inspect", "b");
    ck_assert(member_is(client_call(admin, "inspect", "{'key':'b'}"), "state", "held"));
    rules_expect_denied(admin, "lock", "c"); /* to see is not to have */
    ck_assert_uint_gt(
        json_array_size(json_object_get(client_call(admin, "stats", "{'users':true}"), "users")),
        1);
    ck_assert_uint_eq(
        json_array_size(json_object_get(client_call(other, "stats", "{'users':true}"), "users")),
        1);
}
END_TEST

START_TEST(test_max_ttl)
{
    rules_set("allow = * k max_ttl=10s");
    struct client *client = scene_client_as(OTHER_USER);
    int id = client_ask(client, "lock", "{'key':'k','ttl_ms':10001}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 6, "denied"), "why"), "max_ttl");
    id = client_ask(client, "lock", "{'keys':['k','max_ttl'],'ttl_ms':10000}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 6, "denied"), "why"), "acl");
    json_t *grant = client_call(client, "lock", "{'key':'k'}");
    ck_assert_int_eq(member_int(grant, "ttl_ms"), 10000); /* and not the default */
    id = client_ask(client, "refresh", "{'key':'k','ttl_ms':10001}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 6, "denied"), "why"), "max_ttl");
    AWAIT(rlockd_log_has(scene.rlockd, "refresh denied key=\"k\" reason=\"the ttl exceeds max_ttl; "
                                       "a held lock continues with its old ttl\" uid="));
    client_call(client, "refresh", "{'key':'k','ttl_ms':10000}");
    client_call(client, "refresh", "{'key':'k'}");
    client_call(client, "unlock", "{'key':'k'}");
    grant = client_call(scene_client(), "lock", "{'key':'k','ttl_ms':60000}");
    ck_assert_int_eq(member_int(grant, "ttl_ms"), 60000);
}
END_TEST

static void rules_expect_full(struct client *client, const char *key)
{
    int id = client_ask(client, "lock", "{'key':'%s'}", key);
    ck_assert_str_eq(member_text(client_expect_error(client, id, 7, "limit"), "limit"),
                     "max_locks");
}

/* max_locks counts each user separately, on all its connections, and only the keys of that rule. */
START_TEST(test_max_locks)
{
    rules_set("allow = * a* max_locks=2\nallow = * b");
    struct client *one = scene_client_as(OTHER_USER), *two = scene_client_as(OTHER_USER);
    struct client *third = scene_client_as(THIRD_USER);
    (void)client_lock(one, "a1");
    (void)client_ask_lock(two, "a1"); /* who waits counts */
    rules_expect_full(one, "a2");
    (void)client_lock(one, "b");
    (void)client_lock(third, "a2");
    client_close(two);
    AWAIT(scene_stat("claims_waiting") == 0);
    (void)client_lock(one, "a3");
    rules_set("allow = * a* max_locks=3\nallow = * b");
    (void)client_lock(one, "a4");
    rules_expect_full(one, "a5");
    client_call(one, "unlock", "{'key':'a1'}");
    (void)client_lock(one, "a5");
}
END_TEST

/* Rules are added and removed while clients are connected; locks that are held stay, and are
 * renewed. */
START_TEST(test_reload)
{
    struct client *client = rules_client_in(SOME_GROUP);
    (void)client_lock(client, "k");
    rules_set("allow = root *");
    rules_expect_denied(client, "lock", "m");
    rules_expect_denied(client, "inspect", "k");
    client_call(client, "refresh", "{'key':'k','ttl_ms':20000}");
    client_call(client, "unlock", "{'key':'k'}");
    rules_expect_denied(client, "lock", "k");
    ck_assert(rlockd_log_has(scene.rlockd, "changed: acl.allow"));
    rules_set("allow = @65001 k");
    rules_set("allow = @65001 k");
    ck_assert(rlockd_log_has(scene.rlockd, "nothing has changed"));
    rules_may_lock(client, "k");
    rules_write("allow = no-such-user k"); /* changes nothing */
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_has(scene.rlockd, "[acl] allow: there is no user \"no-such-user\""));
    rules_may_lock(client, "k");
    rules_expect_denied(client, "lock", "m");
    rules_set("");
    rules_may_lock(client, "m");
}
END_TEST

static void rules_open(void)
{
    skip_unless_root();
    scene_open_default();
}

Suite *test_rules_suite(void)
{
    Suite *suite = suite_create("system: rules");
    int n_whos = (int)(sizeof(rules_whos) / sizeof(rules_whos[0]));
    TCase *tcase = scene_case(suite, "rules", rules_open);
    tcase_add_loop_test(tcase, test_who, 0, n_whos);
    tcase_add_loop_test(tcase, test_admins, 0, n_whos);
    tcase_add_test(tcase, test_denied);
    tcase_add_test(tcase, test_one_sees_what_one_may_lock);
    tcase_add_test(tcase, test_max_ttl);
    tcase_add_test(tcase, test_max_locks);
    tcase_add_test(tcase, test_reload);
    return suite;
}
