/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the static rlockd from loading the host's modules. They are built for the host's versions
 * of glibc and OpenSSL, and can crash a program that contains other versions.
 */

#include <features.h>
#include <nss.h>
#include <openssl/crypto.h>

#if !__GLIBC_PREREQ(2, 34)
#error "the static rlockd needs glibc 2.34 or later, which reads files and DNS without modules"
#endif

/* These calls fail only for lack of memory. */
__attribute__((constructor)) static void modules_disable(void)
{
    /* /etc/nsswitch.conf can name modules such as sss, systemd and resolve. */
    (void)__nss_configure_lookup("hosts", "files dns");
    (void)__nss_configure_lookup("passwd", "files");
    (void)__nss_configure_lookup("group", "files");
    (void)__nss_configure_lookup("initgroups", "files");
    /* openssl.cnf can name providers and engines, and algorithms that this version lacks. */
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
}
