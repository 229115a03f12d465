/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes assertions in long loops cheap. For every assertion that passes, Check writes a mark to a
 * file, and it reads all marks after the test, to report a crash or a timeout as "after this
 * point". The linker directs the marks here, and only the first 100 from each line reach Check.
 *
 * After a long loop, that report can therefore name an earlier assertion than the last one that has
 * passed. A failed assertion always reports its own line.
 *
 * Only the main thread sends marks. Check calls getenv() for each one, which could crash the thread
 * of a fake server while the test calls setenv().
 */

#include <stdbool.h>

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

enum { MARKS_PER_PLACE = 100, N_PLACES = 1024 };

/* Places that share an entry replace each other, and so only send more marks. */
static struct place {
    const char *file;
    int line;
    int n_marks;
} places[N_PLACES];

static _Thread_local bool is_main_thread;

__attribute__((constructor)) static void marks_note_main_thread(void)
{
    is_main_thread = true;
}

void __wrap__mark_point(const char *file, int line)
{
    if (!is_main_thread) {
        return;
    }
    struct place *place = &places[line % N_PLACES];
    if (place->file != file || place->line != line) {
        *place = (struct place){.file = file, .line = line};
    }
    if (place->n_marks < MARKS_PER_PLACE) {
        place->n_marks++;
        __real__mark_point(file, line);
    }
}
