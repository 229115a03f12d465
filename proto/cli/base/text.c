/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Formats text for people, and makes foreign text safe for a terminal. All text is UTF-8, as the
 * daemon sends it. This file knows nothing of commands.
 */

#include "proto/cli/base/text.h"

#include "proto/cli/base/outlet.h"
#include "proto/rlock.h"

#include <errno.h>
#include <locale.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>
#include <wchar.h>

enum { TEXT_LINE_CAP = 2048 }; /* fits into OUTLET_TEXT_CAP */

static struct outlet text_warnings = {.target_fd = STDERR_FILENO};
static bool text_are_warnings_queued;

/* Characters that move the cursor, change the direction of the line, break it, or are invisible. */
static const struct {
    uint32_t first, last;
} text_bad[] = {
    {0x0001, 0x001f},   /* C0 */
    {0x007f, 0x009f},   /* C1: some terminals take them for escape sequences */
    {0x00ad, 0x00ad},   /* soft hyphen */
    {0x034f, 0x034f},   /* grapheme joiner */
    {0x061c, 0x061c},   /* Arabic letter mark */
    {0x180e, 0x180e},   /* vowel separator */
    {0x200b, 0x200f},   /* zero width; marks of direction */
    {0x2028, 0x202e},   /* separators of lines and paragraphs; embeddings, overrides */
    {0x2060, 0x206f},   /* invisible operators; isolates */
    {0xfeff, 0xfeff},   /* byte order mark */
    {0xfff9, 0xfffb},   /* annotations */
    {0xe0000, 0xe007f}, /* tags */
};

static bool text_is_start(char c)
{
    return ((unsigned char)c & 0xc0) != 0x80;
}

/* Decodes the character at `text`. Text from the command line may not be UTF-8; then a byte counts
 * as a character. */
static uint32_t text_decode(const char *text, size_t *ret_len)
{
    unsigned char first = (unsigned char)text[0];
    size_t len = first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    uint32_t c = len == 1 ? first : first & (0x7fU >> len);
    for (size_t i = 1; i < len; i++) {
        if (text[i] == '\0' || text_is_start(text[i])) {
            *ret_len = 1;
            return first;
        }
        c = c << 6 | ((unsigned char)text[i] & 0x3f);
    }
    *ret_len = len;
    return c;
}

static bool text_is_bad(uint32_t c)
{
    for (size_t i = 0; i < sizeof(text_bad) / sizeof(text_bad[0]); i++) {
        if (c >= text_bad[i].first && c <= text_bad[i].last) {
            return true;
        }
    }
    return false;
}

void text_clean(char *text)
{
    char *to = text;
    size_t len;
    for (; *text != '\0'; text += len) {
        if (text_is_bad(text_decode(text, &len))) {
            *to++ = '?';
        } else {
            memmove(to, text, len);
            to += len;
        }
    }
    *to = '\0';
}

void text_make_word(char *text)
{
    text_clean(text);
    while ((text = strchr(text, ' ')) != NULL) {
        *text = '_';
    }
}

/* Prints a character of text_bad as an escape. In JSON it can only occur inside a string. */
static void text_print_escaped(uint32_t c)
{
    if (c > 0xffff) {
        printf("\\u%04x", (unsigned)(0xd800 + ((c - 0x10000) >> 10)));
        c = 0xdc00 + ((c - 0x10000) & 0x3ff);
    }
    printf("\\u%04x", (unsigned)c);
}

void text_print_json(const json_t *value)
{
    char *json = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    bool is_terminal = isatty(STDOUT_FILENO);
    size_t len;
    for (const char *at = json; at != NULL && *at != '\0'; at += len) {
        uint32_t c = text_decode(at, &len);
        if (is_terminal && text_is_bad(c)) {
            text_print_escaped(c);
        } else {
            (void)fwrite(at, 1, len, stdout); /* main() checks for errors */
        }
    }
    puts("");
    free(json);
}

/* The width is that in UTF-8 whatever the user's locale is, because the text is UTF-8. */
static size_t text_char_width(uint32_t c)
{
    static locale_t utf8;
    static bool has_tried;
    if (c < 0x80) {
        return 1;
    }
    if (!has_tried) {
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
        has_tried = true;
    }
    locale_t before = uselocale(utf8); /* without that locale, this changes nothing */
    int width = wcwidth((wchar_t)c);
    uselocale(before);
    return width >= 0 ? (size_t)width : 1;
}

size_t text_width(const char *text)
{
    size_t width = 0;
    size_t len;
    for (; *text != '\0'; text += len) {
        width += text_char_width(text_decode(text, &len));
    }
    return width;
}

/* The end of the longest beginning that takes at most that many columns. */
static char *text_skip(char *text, size_t width)
{
    size_t len;
    for (; *text != '\0'; text += len) {
        size_t char_width = text_char_width(text_decode(text, &len));
        if (char_width > width) {
            break;
        }
        width -= char_width;
    }
    return text;
}

/* Keeps at most `first_width` columns at the beginning and `last_width` at the end. The rest
 * becomes an ellipsis, or a dot if the text is too short for one. */
static void text_cut_between(char *text, size_t first_width, size_t last_width)
{
    char *from = text_skip(text, first_width);
    char *to = text_skip(text, text_width(text) - last_width);
    if (text_width(to) > last_width) { /* a wide character lies across the boundary */
        to = text_skip(to, 2);
    }
    /* The ellipsis needs three bytes. */
    while (to - from < (ptrdiff_t)strlen("…") && from > text) {
        do {
            from--;
        } while (from > text && !text_is_start(*from));
    }
    const char *mark = to - from >= (ptrdiff_t)strlen("…") ? "…" : ".";
    memmove(from + strlen(mark), to, strlen(to) + 1);
    memcpy(from, mark, strlen(mark));
}

void text_cut_before_end(char *text, size_t width, size_t end_width)
{
    if (text_width(text) > width && width > 0) {
        text_cut_between(text, width - 1 - end_width, end_width);
    }
}

void text_cut(char *text, size_t width)
{
    text_cut_before_end(text, width, 0);
}

void text_cut_middle(char *text, size_t width)
{
    text_cut_before_end(text, width, width > 0 ? (width - 1) / 2 : 0);
}

void text_warn(const char *fmt, ...)
{
    char line[TEXT_LINE_CAP] = "rlock: ";
    size_t len = strlen(line);
    va_list args;
    va_start(args, fmt);
    vsnprintf(line + len, sizeof(line) - len - 1, fmt, args);
    va_end(args);
    text_clean(line);
    len = strlen(line);
    line[len++] = '\n';
    if (text_are_warnings_queued) {
        outlet_write(&text_warnings, line, len);
    } else {
        (void)!write(STDERR_FILENO, line, len); /* there is no other way to report it */
    }
}

/* Jobs of cron inherit JOURNAL_STREAM, so its device and inode must be compared. */
bool text_warns_to_terminal_or_journal(void)
{
    const char *journal = getenv("JOURNAL_STREAM");
    char own[2 * sizeof("18446744073709551615")];
    struct stat file;
    if (isatty(STDERR_FILENO)) {
        return true;
    }
    if (journal == NULL || fstat(STDERR_FILENO, &file) != 0) {
        return false;
    }
    snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t)file.st_dev, (uintmax_t)file.st_ino);
    return strcmp(own, journal) == 0;
}

void text_queue_warnings(void)
{
    text_are_warnings_queued = true;
}

bool text_flush_warnings(int64_t max_ms)
{
    return outlet_flush(&text_warnings, max_ms) != EAGAIN;
}

void text_drain_warnings(void)
{
    (void)outlet_drain(&text_warnings);
}

void text_line(int width, const char *title, const char *fmt, ...)
{
    char text[TEXT_LINE_CAP];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    text_clean(text);
    printf("%-*s %s\n", width, title, text);
}

size_t text_len_without_keys(const char *message)
{
    const char *keys = strstr(message, " [key");
    return keys != NULL ? (size_t)(keys - message) : strlen(message);
}

struct rlock_error text_error_without_keys(const struct rlock_error *error)
{
    struct rlock_error copy = *error;
    copy.message[text_len_without_keys(copy.message)] = '\0';
    return copy;
}

int text_warn_failure(int code, const struct rlock_error *error, const char *what)
{
    const int errno_max = 4095;
    const char *sentence =
        error != NULL && error->message[0] != '\0' ? error->message : rlock_strerror(code);
    if (error != NULL && error->last_error[0] != '\0') {
        text_warn("%s%s (%s)", what, sentence, error->last_error);
    } else {
        text_warn("%s%s", what, sentence);
    }
    switch (code) {
    case RLOCK_E_INVALID_PARAMS:
    case RLOCK_E_METHOD_NOT_FOUND:
    case -EINVAL:
    case -EMSGSIZE:
        return EX_USAGE;
    case RLOCK_E_UNAVAILABLE:
    case RLOCK_E_SHUTTING_DOWN:
        return EX_UNAVAILABLE;
    case RLOCK_E_TIMEOUT:
        /* without last_error, the last attempt has found the key taken */
        return error != NULL && error->last_error[0] != '\0' ? EX_UNAVAILABLE : 1;
    default:
        return code < 0 && code >= -errno_max ? EX_UNAVAILABLE : 1;
    }
}

const char *text_age(int64_t ms, char ret[TEXT_AGE_CAP])
{
    long long s = ms / 1000;
    if (ms < 0) {
        return strcpy(ret, "-");
    }
    if (s < 10) {
        snprintf(ret, TEXT_AGE_CAP, "%lld.%llds", s, (long long)(ms % 1000 / 100));
    } else if (s < 60) {
        snprintf(ret, TEXT_AGE_CAP, "%llds", s);
    } else if (s < 3600) {
        snprintf(ret, TEXT_AGE_CAP, "%lldm%llds", s / 60, s % 60);
    } else if (s < 86400) {
        snprintf(ret, TEXT_AGE_CAP, "%lldh%lldm", s / 3600, s % 3600 / 60);
    } else {
        snprintf(ret, TEXT_AGE_CAP, "%lldd%lldh", s / 86400, s % 86400 / 3600);
    }
    return ret;
}

static bool text_local_time(int64_t in_ms, struct tm *ret)
{
    if (in_ms > INT64_MAX / 2) {
        return false;
    }
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    time_t at = (time_t)((now.tv_sec * INT64_C(1000) + now.tv_nsec / 1000000 + in_ms) / 1000);
    return localtime_r(&at, ret) != NULL;
}

const char *text_time(int64_t in_ms, char ret[TEXT_TIME_CAP])
{
    struct tm tm;
    if (!text_local_time(in_ms, &tm) || strftime(ret, TEXT_TIME_CAP, "%F %T", &tm) == 0) {
        return "-";
    }
    return ret;
}

const char *text_short_time(int64_t in_ms, char ret[TEXT_TIME_CAP])
{
    struct tm tm;
    if (!text_local_time(in_ms, &tm) || strftime(ret, TEXT_TIME_CAP, "%b %d %T", &tm) == 0) {
        return "-";
    }
    return ret;
}

const char *text_user(int64_t uid, char ret[TEXT_USER_CAP])
{
    if (uid < 0) {
        return strcpy(ret, "-");
    }
    const struct passwd *user = getpwuid((uid_t)uid);
    if (user != NULL) {
        snprintf(ret, TEXT_USER_CAP, "%s", user->pw_name);
    } else {
        snprintf(ret, TEXT_USER_CAP, "%lld", (long long)uid);
    }
    return ret;
}

const char *text_absence(const char *state)
{
    static const struct {
        const char *state, *why;
    } reasons[] = {
        {"held", "(being handed over)"},
        {"elsewhere", "(held on another host)"},
        {"resting", "(resting)"},
        {"free", "(free)"},
    };
    for (size_t i = 0; i < sizeof(reasons) / sizeof(reasons[0]); i++) {
        if (strcmp(state, reasons[i].state) == 0) {
            return reasons[i].why;
        }
    }
    return "(being acquired)";
}
