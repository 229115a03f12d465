# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks and formats the source. The Makefile includes this file.

SCRIPTS    := .ci/run .ci/long conf/rlock.bash-completion \
    $(call below,daemon tests systemd,*.sh) $(sort $(wildcard systemd/debian/*.p*))
ALL_C      := $(call below,daemon proto tests,*.[ch])
LINTERS := clang-format clang-tidy shellcheck mandoc black mypy gofmt flake8 eslint tsc luacheck \
    php phpcs javac javadoc checkstyle
TIDY_FLAGS = -std=gnu11 $(ALL_CPPFLAGS) -Iproto $(PKG_CFLAGS)

.PHONY: lint lint-new format node-module

# clang-tidy's analyzer is faster with large pages.
lint lint-new: export GLIBC_TUNABLES = glibc.malloc.hugetlb=1

# FILES="tests/unit/test_a.c lua/b.lua": only these.
lint-new: $(LUA_H) $(BUILD)/gen/version.h $(BUILD)/gen/suites.h ## lint the files added since 0.2.0
	@BUILD=$(BUILD) TIDY_FLAGS='$(TIDY_FLAGS) $(TEST_CFLAGS)' tests/lint/new_files.sh $(FILES)

lint: all man ## check the structure, the documents, and all code with its linters
	@missing=$$(for tool in $(LINTERS); do command -v $$tool >/dev/null || echo $$tool; done) && \
	  test -z "$$missing" || { echo "lint: please install" $$missing >&2; exit 1; }
	@tests/lint/layers.sh $(BUILD)/obj
	@tests/lint/options.sh
	@tests/lint/metrics.sh
	@tests/lint/examples.sh
	@tests/lint/manual.py
	@tests/lint/log_lines.py
	@tests/lint/remedies.sh
	@tests/lint/walk.sh
	@tests/lint/circles.sh $(BUILD)
	@tests/lint/sizes.sh
	@tests/lint/units.sh
	@tests/lint/notices.sh $(CLI_LIBS) $(PKG_LIBS)
	@clang-format --dry-run -Werror $(ALL_C)
	shellcheck $(SCRIPTS)
	mandoc -T lint -W warning $(MAN_PAGES:%=$(BUILD)/man/%)
	black --quiet --check --line-length 100 proto/python tests/libraries/python
	mypy --strict --cache-dir /dev/null proto/python/rlock tests/libraries/python/typed_jobs.py
	tests/libraries/node/check_types.sh $(BUILD)
	! gofmt -l proto tests | grep .
	cd tests/libraries/go && GOCACHE=$(abspath $(BUILD))/go go vet . rlock
	@+$(MAKE) --no-print-directory javadoc WERROR=1
	@+$(MAKE) --no-print-directory lint-new FILES=
	printf '%s\n' $(filter %.c,$(filter-out tests/%,$(ALL_C))) | grep -xFf tests/lint/old_files.txt | \
	  xargs -P "$$(nproc)" -I FILE clang-tidy --quiet FILE -- $(TIDY_FLAGS) 2>/dev/null

format: ## format all C files
	@clang-format -i $(ALL_C)

node-module: ## regenerate the files of proto/node that are made from rlock.mjs and rlock.d.mts
	@node tests/libraries/node/generate.mjs
