# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# The long-life test. The Makefile includes this file.

.PHONY: longlife longlife-built

longlife: ## use two daemons at random for years of virtual time (MINUTES=60, SEED=7)
	@+$(SUBMAKE) BUILD=build/san SAN=address,undefined CFLAGS='-O1 -g1' longlife-built

longlife-built: $(BUILD)/rlockd $(BUILD)/preload/clock.so
	@python3 -B tests/stress/longlife/main.py --minutes $(MINUTES) \
	  $(if $(SEED),--seed $(SEED)) $(BUILD)
