<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Loads the classes of this package in programs that do not use Composer.

declare(strict_types=1);

spl_autoload_register(static function (string $class): void {
    if (str_starts_with($class, 'Rlock\\')) {
        $path = __DIR__ . strtr(substr($class, strlen('Rlock')), '\\', '/') . '.php';
        if (is_file($path)) {
            require $path;
        }
    }
});
