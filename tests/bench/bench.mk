# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Builds and runs the benchmarks. The Makefile includes this file.

BENCH_SRC := $(sort $(wildcard tests/bench/*.c))
BENCH_BIN := $(patsubst tests/bench/%.c,$(BUILD)/bench/%,$(BENCH_SRC))
BENCH_LIB := $(call obj,$(sort $(wildcard tests/bench/lib/*.c)))

.PHONY: bench costs

# OLD=PATH: measures that rlockd in the same run.
# ROWS="redis keys": only these groups of rows; run.sh lists the groups.
bench: all $(BENCH_BIN) ## compare the speed with programs that lock directly: 25 minutes
	@+! $(has_jdk) || $(MAKE) -s jar
	@RLOCK_BUILD=$(BUILD) tests/bench/run.sh

# ROWS="history readers": only the groups of rows whose quantity has one of these words.
# OLD=PATH: measures that rlockd instead.
costs: all ## measure each method at its usual size and at ten times that size: 8 minutes
	@python3 -B tests/bench/costs.py $(or $(OLD),$(BUILD)/rlockd) $(ROWS)

$(BUILD)/bench/%: $(BUILD)/obj/tests/bench/%.o $(BENCH_LIB) $(INNER_OBJ)
	@mkdir -p $(@D)
	$(call say,LINK)
	$(Q)$(LINK) $(PKG_LIBS)
