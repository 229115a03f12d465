# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Links rlock and rlockd statically. `make static` builds only rlock; `make dist` needs both. The
# Makefile includes this file.

.PHONY: static

static: $(BUILD)/static/rlock ## build an rlock that needs no libraries, as $(BUILD)/static/rlock

# A program is position-independent if the compiler finds the start file for that, which musl-gcc
# does not.
has_static_pie = $(shell $(CC) -static-pie -\#\#\# /dev/null 2>&1 | grep -o /rcrt1.o)
# A cross compiler prefers its own copy of glibc, which gets no security fixes; -B overrides that.
STATIC_LINKING = -s -Wl,-z,relro,-z,now,--gc-sections,-Map=$@.map $(CROSS:%-=-B/usr/lib/%) \
    $(if $(has_static_pie),-static-pie,-static)

# --------------------------------------------------------------------------------- the static rlock

STATIC_SRC := $(filter-out %/print_widths.c,$(sort $(wildcard proto/cli/static/*.c)))
STATIC_OBJ := $(call obj,$(STATIC_SRC) $(BUILD)/gen/widths.c)

$(STATIC_OBJ): private PKG_CFLAGS = $(JANSSON_CFLAGS)

# proto/cli/static/ replaces the functions for which the C library would load modules or locales.
# The linker warns of functions that load modules, so its warnings are errors.
$(BUILD)/static/rlock: private LINKING = $(STATIC_LINKING) -Wl,--fatal-warnings \
    $(shell sed -n 's/.* REPLACES(\([a-z_]*\));$$/-Wl,--wrap=\1/p' $(STATIC_SRC))
$(BUILD)/static/rlock: $(CLI_OBJ) $(STATIC_OBJ) $(PIC_OBJ)
	@mkdir -p $(@D)
	$(call say,LINK)
	$(Q)$(LINK) $$($(PKG_CONFIG) --static --libs $(CLI_PACKAGES)) -pthread

$(BUILD)/gen/widths.c: proto/cli/static/print_widths.c $(BUILD)/gen/flags
	$(call say,GEN)
	$(Q)$(CC_FOR_BUILD) -D_GNU_SOURCE $(WARNINGS) $(if $(CROSS),,$(CPPFLAGS) $(CFLAGS) $(LDFLAGS)) \
	    -o $(@D)/print_widths $<
	$(Q)$(@D)/print_widths > $@

# -------------------------------------------------------------------------------- the static rlockd

STATIC_DAEMON_OBJ := $(call obj,$(filter-out daemon/base/linkage.c,$(DAEMON_SRC)) $(WIRE_SRC) \
    $(sort $(wildcard daemon/static/*.c)))

# libmicrohttpd is named directly, because pkg-config would add GnuTLS; see no_gnutls.c.
STATIC_DAEMON_LIBS = -lmicrohttpd $(shell $(PKG_CONFIG) --static --libs libuv-static \
    $(filter-out libuv libmicrohttpd,$(PACKAGES)))
gnutls_names = $(shell $(CROSS)nm -u --quiet $$($(CC) -print-file-name=libmicrohttpd.a) | \
    grep -o 'gnutls_.*' | grep -v gnutls_global_ | sort -u)

# A single object that hides its names. Otherwise a function such as tls_free() would clash with an
# internal one of OpenSSL, or take its place.
$(BUILD)/static/rlockd.o: $(STATIC_DAEMON_OBJ)
	@mkdir -p $(@D)
	$(Q)$(LD) -r --wrap=SSL_CTX_set_default_verify_paths -o $@ $^
	$(Q)$(OBJCOPY) --wildcard --keep-global-symbol=main --keep-global-symbol='gnutls_*' $@

# The linker warns of each function that can load modules, which modules.c prevents. So its
# messages are shown only if it fails.
$(BUILD)/static/rlockd: private LINKING = $(STATIC_LINKING) \
    $(foreach name,$(gnutls_names),-Wl,--defsym=$(name)=abort)
$(BUILD)/static/rlockd: $(BUILD)/static/rlockd.o
	$(call say,LINK)
	$(Q)$(LINK) $(STATIC_DAEMON_LIBS) -pthread > $@.log 2>&1 || { cat $@.log >&2; exit 1; }
