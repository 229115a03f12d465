<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// A Symfony application in the current directory, which locks with the factory that it is given.

use Symfony\Bundle\FrameworkBundle\FrameworkBundle;
use Symfony\Component\Config\Loader\LoaderInterface;
use Symfony\Component\DependencyInjection\ContainerBuilder;
use Symfony\Component\HttpKernel\Kernel;
use Symfony\Component\Lock\LockFactory;

require 'Symfony/Bundle/FrameworkBundle/autoload.php';
require 'Symfony/Component/Lock/autoload.php';
require 'Symfony/Component/Yaml/autoload.php';
require 'Rlock/autoload.php';

$kernel = new class ('prod', false) extends Kernel {
    public function registerBundles(): iterable
    {
        return [new FrameworkBundle()];
    }

    public function getProjectDir(): string
    {
        return getcwd();
    }

    public function registerContainerConfiguration(LoaderInterface $loader): void
    {
        $loader->load(function (ContainerBuilder $container): void {
            $container->loadFromExtension('framework', ['secret' => 'none', 'lock' => 'flock']);
            $container->setAlias('autowired', LockFactory::class)->setPublic(true);
        });
        $loader->load(getcwd() . '/config/services.yaml');
    }
};
$kernel->boot();
$lock = $kernel->getContainer()->get('autowired')->createLock('a');
echo $lock->acquire() ? "locked\n" : "taken\n";
fgets(STDIN);
