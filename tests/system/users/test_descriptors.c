/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests clients that send file descriptors which block when they are closed, on a kernel that does
 * not refuse them: other clients must not notice.
 */

#include "tests/lib/fake/fault_page.h"
#include "tests/lib/fixtures/scene.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

Suite *test_descriptors_suite(void);

enum { LIMIT = 7 };
enum { DESCRIPTORS_LINGER_S = 3600 };

/* The other end of the sockets that block. Closing it unblocks them. */
static int descriptors_listener;

static void descriptors_open(const char *extra)
{
    ck_assert_int_gt(scene_open_on_older_kernel("setsockopt", extra)->n_failed, 0);
    descriptors_listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in any_port = {.sin_family = AF_INET,
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    ck_assert_int_eq(bind(descriptors_listener, (struct sockaddr *)&any_port, sizeof(any_port)), 0);
    ck_assert_int_eq(listen(descriptors_listener, 1), 0);
}

static void descriptors_open_default(void)
{
    descriptors_open("");
}

static void descriptors_open_limited(void)
{
    descriptors_open("[limits]\nconnections_per_user = 3\n");
}

/* A socket whose last close() blocks until its peer has read everything; and the peer does not
 * read. */
static int descriptors_make_lingerer(void)
{
    static const char bytes[65536];
    const struct linger linger = {.l_onoff = 1, .l_linger = DESCRIPTORS_LINGER_S};
    struct sockaddr_in address;
    socklen_t len = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(getsockname(descriptors_listener, (struct sockaddr *)&address, &len), 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, len), 0);
    while (send(fd, bytes, sizeof(bytes), MSG_DONTWAIT) > 0) {
    }
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger)), 0);
    return fd;
}

/* Sends a byte with such a descriptor. The daemon is stopped, so that it is the only process that
 * has the descriptor when it goes on. */
static void descriptors_send(struct client *client, int flags)
{
    int fd = descriptors_make_lingerer();
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {.header = {.cmsg_len = CMSG_LEN(sizeof(int)),
                            .cmsg_level = SOL_SOCKET,
                            .cmsg_type = SCM_RIGHTS}};
    struct iovec iov = {.iov_base = "\n", .iov_len = 1};
    struct msghdr message = {.msg_iov = &iov,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    memcpy(CMSG_DATA(&control.header), &fd, sizeof(fd));
    ck_assert_int_eq(sendmsg(client_fd(client), &message, MSG_NOSIGNAL | flags), 1);
    close(fd);
}

/* Other clients are served, and the daemon ends normally when the test does. */
START_TEST(test_who_sends_some_is_dropped)
{
    struct client *client = scene_client(), *other = scene_client();
    (void)client_lock(client, "k");
    rlockd_signal(scene.rlockd, SIGSTOP);
    descriptors_send(client, 0);
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_end(client);
    (void)client_lock(other, "k");
    ck_assert(rlockd_log_has(scene.rlockd, "client dropped: the client sent file descriptors"));
}
END_TEST

/* Reading past an out-of-band byte discards it, with the descriptors that came with it. */
START_TEST(test_out_of_band)
{
    struct client *client = scene_client(), *other = scene_client();
    rlockd_signal(scene.rlockd, SIGSTOP);
    descriptors_send(client, MSG_OOB);
    client_send(client, "{'jsonrpc':'2.0','id':2,'method':'ping'}");
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_end(client);
    (void)client_lock(other, "k");
}
END_TEST

/* Whether a new connection is taken. */
static bool descriptors_is_let_in(void)
{
    struct client *client = scene_client();
    (void)!send(client_fd(client), "{}\n", 3, MSG_NOSIGNAL); /* an error either way */
    bool is_let_in = member_int(json_object_get(client_message(client), "error"), "code") != LIMIT;
    client_close(client);
    return is_let_in;
}

/* A descriptor that is still being closed counts as a connection of its user, so nobody can pile
 * them up. */
START_TEST(test_they_count_as_connections)
{
    struct client *client = scene_client(), *other = scene_client(), *refused;
    rlockd_signal(scene.rlockd, SIGSTOP);
    refused = scene_client(); /* one too many, with the connection that reads the statistics */
    descriptors_send(refused, 0);
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_error_of_null(refused, LIMIT);
    client_expect_end(refused);
    client_close(other);
    AWAIT(client_stat(client, "connections") == 2);
    ck_assert(!descriptors_is_let_in());
    close(descriptors_listener);
    AWAIT(descriptors_is_let_in());
}
END_TEST

/* Clients that send no descriptors see no difference. */
START_TEST(test_all_others)
{
    static const char text[] =
        "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"lock\",\"params\":{\"key\":\"k\"}}\n";
    struct client *client = scene_client();
    for (size_t i = 0; i < sizeof(text) - 1; i++) {
        client_send_bytes(client, text + i, 1);
        /* after a round trip on another connection, this byte has been read */
        (void)scene_stat("requests");
    }
    client_expect_result(client, 7);
    for (int i = 0; i < 1000; i++) {
        client_send(client, "{'jsonrpc':'2.0','id':%d,'method':'ping'}", i);
    }
    ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
    for (int i = 0; i < 1000; i++) {
        client_expect_result(client, i);
    }
    client_expect_end(client);
    (void)client_lock(scene_client(), "k");
}
END_TEST

Suite *test_descriptors_suite(void)
{
    Suite *suite = suite_create("system: descriptors");
    TCase *tcase = scene_case(suite, "descriptors", descriptors_open_default);
    tcase_add_test(tcase, test_who_sends_some_is_dropped);
    tcase_add_test(tcase, test_out_of_band);
    tcase_add_test(tcase, test_all_others);
    tcase = scene_case(suite, "limited", descriptors_open_limited);
    tcase_add_test(tcase, test_they_count_as_connections);
    return suite;
}
