// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static org.junit.platform.commons.support.AnnotationSupport.isAnnotated;

import org.junit.jupiter.api.TestTemplate;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Runs only the tests of $RLOCK_TEST_PART; see tests/parts.h. Each row of a parameterized test
 * counts as a test. JUnit's order of tests is deterministic, so all parts agree.
 */
final class PartCondition implements ExecutionCondition {
    private final String[] part = System.getenv().getOrDefault("RLOCK_TEST_PART", "1/1").split("/");
    private final int number = Integer.parseInt(part[0]);
    private final int partCount = Integer.parseInt(part[1]);
    private int testCount;

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        if (isContainer(context)) {
            return ConditionEvaluationResult.enabled("its tests are selected one by one");
        }
        int turn = testCount++ % partCount + 1;
        if (turn != number) {
            return ConditionEvaluationResult.disabled("belongs to part " + turn);
        }
        return ConditionEvaluationResult.enabled("belongs to this part");
    }

    /** Whether the context is a class, or a parameterized test as a whole. */
    private static boolean isContainer(ExtensionContext context) {
        if (context.getTestMethod().isEmpty()) {
            return true;
        }
        boolean isRow = context.getParent().flatMap(ExtensionContext::getTestMethod).isPresent();
        return !isRow && isAnnotated(context.getTestMethod(), TestTemplate.class);
    }
}
