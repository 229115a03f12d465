<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

require __DIR__ . '/../../../proto/php/src/autoload.php';

spl_autoload_register(static function (string $class): void {
    if (str_starts_with($class, 'Rlock\\Tests\\')) {
        require __DIR__ . '/lib/' . substr($class, strlen('Rlock\\Tests\\')) . '.php';
    }
});
