# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# `make check PAUSES=1 BUILD=build/pauses` tests a daemon and a command that pause at random.

ifeq ($(PAUSES),1)
# Otherwise a later `make install` would install these programs.
ifeq ($(BUILD),build)
$(error PAUSES=1 needs a directory of its own, such as BUILD=build/pauses)
endif

PAUSED_CALLS := \
    $(shell sed -n 's/^WRAP([a-z_]*, \([a-z]*\),.*)$$/\1/p' tests/stress/pauses/pauses.c)

$(BUILD)/rlock $(BUILD)/rlockd: $(call obj,tests/stress/pauses/pauses.c)
$(BUILD)/rlock $(BUILD)/rlockd: private LINKING += $(PAUSED_CALLS:%=-Wl,--wrap=%)
endif
