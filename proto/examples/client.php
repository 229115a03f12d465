<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

require 'Rlock/autoload.php'; // with Composer: vendor/autoload.php

$lock = (new Rlock\Client(timeout: 1))->lock($argv[1]);
echo "locked $lock->fence\n";
for ($step = 0; $step < 10; $step++) {
    usleep(100_000); // the work, which would pass the fencing token to the storage
    if (!$lock->isValid()) {
        echo "lost\n";
        exit(1);
    }
}
$lock->release();
echo "done\n";
