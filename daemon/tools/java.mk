# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Builds the library for Java with a JDK alone. The Makefile includes this file.

JAVA_SRC := $(call below,proto/java/src,*.java)

.PHONY: jar javadoc

jar: $(BUILD)/rlock.jar ## build the library for Java, $(BUILD)/rlock.jar

javadoc: ## generate the reference of the library for Java into $(BUILD)/javadoc
	@$(require_jdk)
	$(Q)javadoc -quiet -encoding UTF-8 -Xdoclint:all $(if $(WERROR),-Werror) \
	    -d $(BUILD)/javadoc $(JAVA_SRC)

# A shell command that succeeds if the JDK can compile for Java 17.
has_jdk = javac --release 17 --version >/dev/null 2>&1
require_jdk = $(has_jdk) || { \
    echo "the library for Java needs JDK 17 or later, such as Debian's default-jdk-headless" >&2; \
    exit 1; }

$(BUILD)/rlock.jar: $(JAVA_SRC) proto/java/LICENSE Makefile
	@$(require_jdk)
	$(call say,JAR)
	$(Q)rm -rf $(BUILD)/jar && mkdir -p $(BUILD)/jar/META-INF
	$(Q)cp proto/java/LICENSE $(BUILD)/jar/META-INF
	$(Q)javac --release 17 -encoding UTF-8 -g --module-version $(RELEASE) -d $(BUILD)/jar $(JAVA_SRC)
	$(Q)jar --create --file $@ -C $(BUILD)/jar .
