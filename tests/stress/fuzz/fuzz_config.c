/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Fuzzes the configuration file: any bytes are accepted, or refused with a message.
 */

#include "daemon/config/config.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    static int fd = -1;
    static char path[64];
    struct config *config;
    char error[CONFIG_ERROR_CAP] = "";
    if (fd < 0) {
        fd = memfd_create("rlockd.conf", MFD_CLOEXEC);
        snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    }
    if (ftruncate(fd, 0) != 0 || pwrite(fd, data, len, 0) != (ssize_t)len) {
        return 0;
    }
    /* Without a URL, the checks across options would not run. */
    static const char url[] = "\n[redis]\nurl = redis://redis.invalid\n";
    if (memmem(data, len, "url", 3) == NULL && pwrite(fd, url, strlen(url), (off_t)len) < 0) {
        return 0;
    }
    if (config_load(&config, path, error) != 0) {
        assert(error[0] != '\0' && strlen(error) < sizeof(error));
        return 0;
    }
    assert(config->lock.ttl_ms >= 100 && config->limit_line >= 1024 &&
           config->lease_renew_fraction >= 2);
    config_free(config);
    return 0;
}
