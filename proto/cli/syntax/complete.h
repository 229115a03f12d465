/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Tells conf/rlock.bash-completion what can come next on a command line. The script calls
 *
 *     rlock --complete WORD... CURRENT
 *
 * with the words after "rlock", up to the word under the cursor. The first line of the output says
 * what to offer, and further lines have the details:
 *
 *     words     the remaining lines, as far as they begin with CURRENT
 *     keys      the keys in use; the remaining lines are options for `rlock list`
 *     files     names of files
 *     program   a program and its arguments; the next line has the number of the program's word,
 *               counted from 1
 */

#define COMPLETE_OPTION "--complete"

/* `words` ends with NULL, and is changed. */
void complete_print(char **words);
