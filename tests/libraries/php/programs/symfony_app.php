<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// usage: php symfony_app.php ENVIRONMENT
//
// A Symfony application in the current directory. It creates an invoice with the service of the
// manual. Then it acquires a key with the default factory and prints it, as Messenger sends it.

use Symfony\Bundle\FrameworkBundle\FrameworkBundle;
use Symfony\Component\Config\Loader\LoaderInterface;
use Symfony\Component\DependencyInjection\ContainerBuilder;
use Symfony\Component\HttpKernel\Kernel;
use Symfony\Component\Lock\Key;
use Symfony\Component\Lock\LockFactory;

require 'Symfony/Bundle/FrameworkBundle/autoload.php';
require 'Symfony/Component/Lock/autoload.php';
require 'Symfony/Component/Yaml/autoload.php';
require 'Rlock/autoload.php';
require 'Invoices.php';

function createInvoice(int $number): void
{
    echo "invoice $number\n";
    fgets(STDIN);
}

// Symfony 6 asks Composer about its packages, but these are Debian's.
$composer = new class () {
    public static function isInstalled(): bool
    {
        return false;
    }
};
class_alias($composer::class, 'Composer\InstalledVersions');

$kernel = new class ($argv[1], false) extends Kernel {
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
            $framework = ['secret' => 'none', 'lock' => '%env(LOCK_DSN)%'];
            $container->loadFromExtension('framework', $framework);
            $container->setAlias('invoices', App\Invoices::class)->setPublic(true);
            $container->setAlias('autowired', LockFactory::class)->setPublic(true);
        });
        $loader->load(getcwd() . '/config/services.yaml');
    }
};
$kernel->boot();
$kernel->getContainer()->get('invoices')->create(7);
$key = new Key('message');
$kernel->getContainer()->get('autowired')->createLockFromKey($key, 300, false)->acquire();
echo serialize($key);
