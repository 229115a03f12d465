# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Compiles the tests of the library for Java, as far as Debian's JUnit and Quartz are installed.
# The Makefile includes this file.

JAVA_TESTS := tests/libraries/java
CASE_CLIENT := $(JAVA_TESTS)/rlock/CaseClient.java

.PHONY: java-tests

java-tests: $(BUILD)/java/rlock/CaseClient.class $(BUILD)/java/Holding.class \
    $(if $(wildcard /usr/share/java/junit-jupiter-api.jar),$(BUILD)/java/rlock/Stage.class) \
    $(if $(wildcard /usr/share/java/quartz2.jar),$(BUILD)/java/QuartzReplica.class)

compile_java = javac -J-XX:TieredStopAtLevel=1 --release 17 -encoding UTF-8 -proc:none \
    -cp "$$(RLOCK_BUILD=$(BUILD) $(JAVA_TESTS)/run.sh --class-path)" -d $(BUILD)/java \
    $(filter %.java,$^)

$(BUILD)/java/rlock/CaseClient.class: $(CASE_CLIENT) $(BUILD)/rlock.jar
	$(Q)$(compile_java)

$(BUILD)/java/rlock/Stage.class: $(BUILD)/java/rlock/CaseClient.class \
    $(filter-out $(CASE_CLIENT),$(wildcard $(JAVA_TESTS)/rlock/*.java))
	$(Q)$(compile_java)

$(BUILD)/java/Replica.class: tests/stress/schedulers/Replica.java $(BUILD)/rlock.jar
	$(Q)$(compile_java)

$(BUILD)/java/%.class: $(JAVA_TESTS)/programs/%.java $(BUILD)/rlock.jar
	$(Q)$(compile_java)
