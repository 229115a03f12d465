<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\Symfony\RlockStore;
use Symfony\Component\Lock\LockFactory;

/** Symfony's real LockFactory with our store, on both hosts. */
abstract class SymfonyStage extends Stage
{
    private const LIBRARY = 'Symfony/Component/Lock/autoload.php';

    /** The code that defines `$factory` in a script or a page. */
    protected const START = 'require "' . self::LIBRARY . '"; require "Rlock/autoload.php";
        $factory = new Symfony\Component\Lock\LockFactory(new Rlock\Symfony\RlockStore());';

    protected LockFactory $here;
    protected LockFactory $there;

    protected function setUp(): void
    {
        self::needLibrary('php-symfony-lock', self::LIBRARY);
        require_once self::LIBRARY;
        parent::setUp();
        $this->here = new LockFactory(new RlockStore($this->one->client));
        $this->there = new LockFactory(new RlockStore($this->two->client));
    }

    /** Runs code with `$factory`, which has our store. */
    protected function script(Host $host, string $code): Process
    {
        return $host->start(PHP_BINARY, '-r', self::START . $code);
    }
}
