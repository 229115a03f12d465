/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Attacks that do more than send requests. None of these functions returns.
 */

void run_connects(const char *socket_path);
void run_deaths(const char *socket_path);
void run_maps(const char *socket_path);
void run_descriptors(const char *socket_path);
