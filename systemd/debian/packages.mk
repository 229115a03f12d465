# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Builds the Debian packages and the Python module's wheel. The Makefile includes this file.

.PHONY: deb wheel

# Debian's tools need debian/ at the top of the source, so they work on a copy. They put the
# packages beside it, into $(BUILD). deps.sh installs the Build-Depends, and dpkg must not check
# them, because GCC 16 need not come from a package.
deb: ## build the Debian packages into $(BUILD)
	$(if $(CROSS),$(error make deb cannot cross-compile; make dist and make rpm can))
	@daemon/tools/deps.sh build-essential debhelper dpkg-dev dh-python python3
	@pkg-config --exists systemd || \
	  daemon/tools/deps.sh "$$(apt-cache show systemd-dev >/dev/null 2>&1 && echo systemd-dev || \
	    echo systemd)"
	@test ! -e .git/shallow || echo "deb: the history of this clone is cut off, so newer packages" \
	  "may have the same version: git fetch --unshallow" >&2
	rm -rf $(BUILD)/deb $(BUILD)/*.deb $(BUILD)/*.buildinfo $(BUILD)/*.changes && mkdir -p $(BUILD)/deb
	tar -c --exclude-vcs --exclude='./build*' --exclude='./$(BUILD)' \
	  --exclude=./tests . | tar -x -C $(BUILD)/deb
	cp -r systemd/debian $(BUILD)/deb/debian
	sed -i -e 's/@VERSION@/$(VERSION)/' -e "s/@DATE@/$$(date -R)/" $(BUILD)/deb/debian/changelog
	sed -e 's/^$$/./' -e 's/^/ /' conf/NOTICES | \
	  sed -i '/^Comment:$$/r /dev/stdin' $(BUILD)/deb/debian/copyright
	cd $(BUILD)/deb && env -u MAKEFLAGS -u MAKELEVEL dpkg-buildpackage -b -uc -us --no-check-builddeps
	! command -v lintian >/dev/null || lintian --fail-on error,warning $(BUILD)/*.changes

wheel: ## build the Python module's wheel into $(BUILD)
	@daemon/tools/deps.sh python3
	rm -rf $(BUILD)/wheel $(BUILD)/*.whl && mkdir -p $(BUILD) && cp -r proto/python $(BUILD)/wheel
	sed -i 's/^__version__ = .*/__version__ = "$(VERSION)"/' $(BUILD)/wheel/rlock/__init__.py
	cd $(BUILD)/wheel && python3 -c 'import rlockd_build; rlockd_build.build_wheel("..")'
