/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests structs as bytes: they are read back unchanged, also with older and newer tables of
 * members, and when cut off anywhere.
 */

#include "daemon/base/record.h"

#include <check.h>
#include <string.h>

Suite *test_record_suite(void);

struct thing {
    int64_t big;
    int32_t small;
    bool is_set;
    uint64_t id;
};

#define THING(member) RECORD_FIELD(struct thing, member)
static const struct record_field thing_fields[] = {
    THING(big),
    THING(small),
    THING(is_set),
    THING(id),
};
enum { THING_FIELDS = RECORD_COUNT(thing_fields) };

static const struct thing things[] = {
    {0, 0, false, 0},
    {1, -1, true, UINT64_MAX},
    {-1, 63, false, 64},
    {INT64_MAX, INT32_MAX, true, 8191},
    {INT64_MIN, INT32_MIN, true, 8192},
};
enum { N_THINGS = sizeof(things) / sizeof(things[0]) };

static struct record_input record_input_of(const struct buf *buf)
{
    return (struct record_input){.at = buf_bytes(buf), .end = buf_bytes(buf) + buf->len};
}

static void record_expect(const struct thing *thing, const struct thing *expected)
{
    ck_assert_int_eq(thing->big, expected->big);
    ck_assert_int_eq(thing->small, expected->small);
    ck_assert(thing->is_set == expected->is_set);
    ck_assert_uint_eq(thing->id, expected->id);
}

START_TEST(it_comes_back_as_it_was)
{
    struct buf buf;
    size_t len;
    buf_init(&buf);
    record_write(&buf, thing_fields, THING_FIELDS, &things[_i]);
    record_write_bytes(&buf, "text", 4);
    struct record_input in = record_input_of(&buf);
    struct thing thing = {0};
    record_read(&in, thing_fields, THING_FIELDS, &thing);
    record_expect(&thing, &things[_i]);
    const char *text = record_read_bytes(&in, &len);
    ck_assert(len == 4 && memcmp(text, "text", 4) == 0);
    ck_assert(!in.is_bad && in.at == in.end);
    buf_deinit(&buf);
}
END_TEST

/* Another version may have a wider member in that place. */
START_TEST(a_number_keeps_its_sign)
{
    struct buf buf;
    buf_init(&buf);
    record_write(&buf, &thing_fields[1], 1, &things[_i]);
    struct record_input in = record_input_of(&buf);
    ck_assert_int_eq(record_read_int(&in), 1);
    ck_assert_int_eq(record_read_int(&in), things[_i].small);
    buf_deinit(&buf);
}
END_TEST

START_TEST(tables_may_grow)
{
    struct buf buf;
    struct thing thing = {0};
    buf_init(&buf);
    record_write(&buf, thing_fields, THING_FIELDS, &things[1]);
    record_write(&buf, thing_fields, 1, &things[1]);
    struct record_input in = record_input_of(&buf);
    record_read(&in, thing_fields, 2, &thing); /* by a reader with a shorter table */
    record_expect(&thing, &(struct thing){.big = 1, .small = -1});
    record_read(&in, thing_fields, THING_FIELDS, &thing); /* by a newer one */
    record_expect(&thing, &(struct thing){.big = 1, .small = -1});
    ck_assert(!in.is_bad && in.at == in.end);
    buf_deinit(&buf);
}
END_TEST

START_TEST(what_is_cut_off_is_bad)
{
    struct buf buf;
    buf_init(&buf);
    record_write(&buf, thing_fields, THING_FIELDS, &things[3]);
    for (size_t len = 0; len < buf.len; len++) {
        struct record_input in = {.at = buf_bytes(&buf), .end = buf_bytes(&buf) + len};
        struct thing thing = {0};
        record_read(&in, thing_fields, THING_FIELDS, &thing);
        ck_assert(in.is_bad);
        ck_assert_int_eq(record_read_int(&in), 0);
    }
    buf_deinit(&buf);
    static const char endless[] = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff";
    struct record_input in = {.at = endless, .end = endless + strlen(endless)};
    ck_assert_int_eq(record_read_int(&in), 0);
    ck_assert(in.is_bad);
}
END_TEST

Suite *test_record_suite(void)
{
    Suite *suite = suite_create("record");
    TCase *tcase = tcase_create("record");
    tcase_add_loop_test(tcase, it_comes_back_as_it_was, 0, N_THINGS);
    tcase_add_loop_test(tcase, a_number_keeps_its_sign, 0, N_THINGS);
    tcase_add_test(tcase, tables_may_grow);
    tcase_add_test(tcase, what_is_cut_off_is_bad);
    suite_add_tcase(suite, tcase);
    return suite;
}
