# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Packs the static rlockd and rlock of daemon/tools/static.mk as an archive and as an RPM. This
# needs Debian or Ubuntu, and the result runs on any Linux. The Makefile includes this file.

.PHONY: dist dist-built rpm rpm-built stage

# The files for both processors go to one directory, where SHA256SUMS lists them.
DISTDIR   := $(if $(filter file,$(origin BUILD)),build,$(BUILD))/dist
DIST_NAME  = rlockd-$(VERSION)-linux-$(MACHINE)
STAGE     := $(BUILD)/stage
# rpm allows no hyphen in a version. With a tilde, 1.0~rc1 is older than 1.0.
RPM_VERSION = $(subst -,~,$(VERSION))

# licences.sh needs dpkg, and daemon/static/modules.c needs this version of glibc.
can_make_dist = $(shell exec 2>/dev/null; \
    dpkg --compare-versions "$$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)" ge 2.34 && echo yes)

# The time of all files, so that one commit and one set of libraries give one checksum.
dist-built rpm-built: export SOURCE_DATE_EPOCH ?= \
    $(shell git log -1 --format=%ct 2>/dev/null || date +%s)

# Removes the archives and RPMs of other versions, and lists the remaining ones.
find_dist  = find * -prune -type f \( -name 'rlockd-*-linux-*.tar.gz' -o -name 'rlockd-*.rpm' \)
write_sums = cd $(DISTDIR) && \
    $(find_dist) ! -name 'rlockd-$(VERSION)-*' ! -name 'rlockd-$(RPM_VERSION)-*' -exec rm {} + && \
    $(find_dist) -exec sha256sum {} + > SHA256SUMS

# The programs are always linked again, because make does not notice that a library has been fixed.
dist: ## build an archive with static programs into build/dist (ARCH=aarch64: for Arm)
	@test -n '$(can_make_dist)' || \
	  { echo "make dist needs Debian 12, Ubuntu 22.04, or a later release" >&2; exit 1; }
	@daemon/tools/deps.sh $(if $(CROSS),--cross $(MACHINE))
	@$(CC) -dumpmachine | grep -q '^$(MACHINE)-' || { echo "make dist: $(CC) does not compile" \
	  "for $(MACHINE); ARCH can be aarch64 or x86_64" >&2; exit 1; }
	@rm -f $(BUILD)/static/rlock $(BUILD)/static/rlockd
	@+$(SUBMAKE) dist-built ARCH=$(MACHINE)

dist-built:
	@+$(MAKE) -s stage DESTDIR=$(STAGE) PREFIX=/usr/local
	$(Q)mv $(STAGE)/usr/local $(STAGE)/$(DIST_NAME) && mv $(STAGE)/etc $(STAGE)/$(DIST_NAME)
	$(Q)cp systemd/dist/install.sh README.md LICENSE conf/NOTICES $(STAGE)/$(DIST_NAME)
	@mkdir -p $(DISTDIR)
	$(Q)tar -c -z -f $(DISTDIR)/$(DIST_NAME).tar.gz -C $(STAGE) --sort=name --owner=0 --group=0 \
	  --numeric-owner --mode=u=rwX,go=rX,a-s --mtime=@$$SOURCE_DATE_EPOCH $(DIST_NAME)
	$(Q)$(write_sums)
	@echo $(DISTDIR)/$(DIST_NAME).tar.gz

# The RPM is not signed, so rpm 6 refuses it without --nosignature.
rpm: dist ## build that archive, and an RPM with the same files (ARCH=aarch64: for Arm)
	@daemon/tools/deps.sh rpm
	@+$(MAKE) --no-print-directory rpm-built ARCH=$(MACHINE)

# rpmbuild needs absolute paths without blanks, so it works in a temporary directory.
rpm-built:
	@+$(MAKE) -s stage DESTDIR=$(STAGE) PREFIX=/usr
	@mkdir -p $(DISTDIR)
	$(Q)top=$$(mktemp -d) && trap 'rm -rf "$$top"' EXIT && mv $(STAGE) "$$top/root" && \
	  rpmbuild --quiet -bb --target $(MACHINE)-linux --buildroot "$$top/root" \
	    --define 'rlockd_version $(RPM_VERSION)' --define "_topdir $$top" \
	    --define "_sourcedir $$top/root/usr/share/rlockd" \
	    --define "_dbpath $$top/database" systemd/dist/rlockd.spec >/dev/null && \
	  cp "$$top"/RPMS/*.rpm $(DISTDIR)
	$(Q)$(write_sums)
	@echo $(DISTDIR)/rlockd-$(RPM_VERSION)-1.$(MACHINE).rpm

# The files that the archive and the RPM install. The two targets above set DESTDIR.
stage: $(BUILD)/static/rlockd $(BUILD)/static/rlock man
	test '$(DESTDIR)' = '$(STAGE)' && rm -rf '$(STAGE)'
	$(call install_programs,$(BUILD)/static)
	install -D -m 644 systemd/rlockd.needrestart $(DESTDIR)$(RESTARTDIR)/rlockd.conf
	install -m 755 systemd/dist/service.sh $(DESTDIR)$(DATADIR)
	install -m 644 systemd/dist/ways.sh systemd/dist/units.sh $(DESTDIR)$(DATADIR)
	daemon/tools/licences.sh $(DESTDIR)$(DATADIR)/licences $(BUILD)/static/rlock*.map
