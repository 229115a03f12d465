/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Prints foreign text and numbers for logs, messages and commands. Nothing here needs memory.
 */

#include "daemon/base/text.h"

#include <string.h>

enum { TEXT_SAFE_MAX = 64, TEXT_REASON_MAX = 512 };

/* Bytes that are escaped: those outside printable ASCII ... */
static const bool text_is_special[256] = {[0x00 ... 0x1f] = true, [0x7f ... 0xff] = true};
/* ... and those that could end a value in quotes. */
static const bool text_is_special_in_quotes[256] = {
    [0x00 ... 0x1f] = true, ['"'] = true, ['\\'] = true, [0x7f ... 0xff] = true};

static const char *text_escape(const char *bytes, size_t len, const bool is_special[256],
                               size_t max, char *ret)
{
    static const char hex[] = "0123456789abcdef";
    char *at = ret;
    len = len < max ? len : max;
    for (size_t i = 0; i < len; i++) {
        unsigned char byte = (unsigned char)bytes[i];
        if (!is_special[byte]) {
            *at++ = (char)byte;
            continue;
        }
        *at++ = '\\';
        *at++ = 'x';
        *at++ = hex[byte >> 4];
        *at++ = hex[byte & 15];
    }
    *at = '\0';
    return ret;
}

const char *text_safe(const char *bytes, size_t len, char ret[TEXT_SAFE_CAP])
{
    return text_escape(bytes, len, text_is_special, TEXT_SAFE_MAX, ret);
}

const char *text_quotable(const char *bytes, size_t len, char ret[TEXT_SAFE_CAP])
{
    return text_escape(bytes, len, text_is_special_in_quotes, TEXT_SAFE_MAX, ret);
}

const char *text_reason(const char *text, char ret[TEXT_REASON_CAP])
{
    return text_escape(text, strlen(text), text_is_special, TEXT_REASON_MAX, ret);
}

size_t text_number(uint64_t number, char ret[TEXT_NUMBER_CAP])
{
    size_t len = 1;
    for (uint64_t limit = 10; number >= limit && len < TEXT_NUMBER_CAP; limit *= 10) {
        len++;
    }
    for (size_t at = len; at-- > 1; number /= 10) {
        ret[at] = (char)('0' + number % 10);
    }
    ret[0] = (char)('0' + number);
    return len;
}
