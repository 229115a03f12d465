<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// usage: php native_types.php FILE...
//
// Checks that each property, parameter and return value of the classes in these files has a native
// type, which PHP enforces at run time. Loading a class also checks its signatures against its
// parent and its interfaces, so the frameworks must be on the include path. Scripts are skipped,
// because loading would run them.

declare(strict_types=1);

require __DIR__ . '/../../proto/php/src/autoload.php';

spl_autoload_register(static function (string $class): void {
    $path = stream_resolve_include_path(strtr($class, '\\', '/') . '.php');
    if ($path !== false) {
        require_once $path;
    }
});

$checkProperty = static function (ReflectionProperty $property): Generator {
    // PHP has no native type for a resource.
    $isResource = preg_match('/@var \??resource\b/', (string) $property->getDocComment()) === 1;
    // A class cannot add a type to an inherited property.
    $parent = $property->getDeclaringClass()->getParentClass();
    $isInherited = $parent !== false && $parent->hasProperty($property->name);
    if (!$property->hasType() && !$isResource && !$isInherited) {
        yield "$property->class::\$$property->name has no type";
    }
};

// An inherited signature needs no exception: a method can always add `mixed` and a return type.
$checkMethod = static function (ReflectionMethod $method): Generator {
    $name = "$method->class::$method->name()";
    foreach ($method->getParameters() as $parameter) {
        if (!$parameter->hasType()) {
            yield "\$$parameter->name of $name has no type";
        }
    }
    if (!$method->hasReturnType() && !$method->isConstructor() && !$method->isDestructor()) {
        yield "$name has no return type";
    }
};

$checkFile = static function (string $file) use ($checkProperty, $checkMethod): Generator {
    $source = file_get_contents($file);
    $declaration = '/^(?:(?:abstract|final|readonly) )*(?:class|enum|interface|trait) (\w+)/m';
    if (preg_match($declaration, $source, $declared) !== 1) {
        return;
    }
    preg_match('/^namespace (.*);/m', $source, $namespace);
    require_once $file;
    $class = new ReflectionClass(($namespace[1] ?? '') . '\\' . $declared[1]);
    foreach ($class->getProperties() as $property) {
        if ($property->class === $class->name) {
            yield from $checkProperty($property);
        }
    }
    foreach ($class->getMethods() as $method) {
        if ($method->getFileName() === $class->getFileName()) {
            yield from $checkMethod($method);
        }
    }
};

$status = 0;
foreach (array_slice($argv, 1) as $file) {
    foreach ($checkFile($file) as $complaint) {
        fwrite(STDERR, "$file: $complaint\n");
        $status = 1;
    }
}
exit($status);
