<?xml version="1.0"?>
<ruleset name="rlockd">
    <description>PSR-12, with strict types and lines of at most 100 columns.</description>
    <rule ref="PSR12"/>
    <rule ref="Generic.PHP.RequireStrictTypes"/>
    <rule ref="Generic.PHP.Syntax"/>
    <rule ref="Generic.Files.LineLength">
        <properties>
            <property name="lineLimit" value="100"/>
            <property name="absoluteLineLimit" value="100"/>
        </properties>
    </rule>

    <!-- A test's fixture is allowed to be a whole application in one file. -->
    <rule ref="PSR1.Classes.ClassDeclaration">
        <exclude-pattern>*/tests/libraries/php/*</exclude-pattern>
    </rule>
    <rule ref="PSR1.Files.SideEffects">
        <exclude-pattern>*/tests/libraries/php/*</exclude-pattern>
    </rule>
</ruleset>
