<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** Runs the job of the manual in Laravel's real queue workers, on two hosts. */
final class LaravelQueueTest extends LaravelStage
{
    private const JOB_DONE = '/Processed| DONE/'; // as Laravel 8 and 10 print it

    public function testAJobWaitsInTheQueueUntilAnotherWorkerIsKilled(): void
    {
        $this->dispatch('new ShipOrder(7)', 'new ShipOrder(7)');
        $first = $this->work($this->one);
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        self::assertSame(self::PREFIX . 'laravel-queue-overlap:ShipOrder:7', $key);
        $this->work($this->two)->finish();
        self::assertCount(1, $this->lines('runs'));

        $first->kill();
        $this->two->awaitRelease($key);
        $this->work($this->two);
        $this->awaitRun(2);
    }

    public function testAWorkerReleasesTheLockAfterEachJob(): void
    {
        $this->dispatch('new ShipOrder(7)', 'new ShipOrder(8)');
        $this->artisan($this->one, 'queue:work');
        $this->awaitRun(1);
        $this->endTask();
        $this->awaitRun(2);
        self::assertStringEndsWith(':8', $this->heldKey($this->one));
    }

    public function testAnIdleWorkerReleasesTheLockWhenTheDaemonIsBack(): void
    {
        $this->dispatch('new ShipOrder(7)');
        $worker = $this->artisan($this->one, 'queue:work', '--sleep=0.1');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $this->one->daemon->kill();
        $this->endTask();
        self::await(fn () => preg_match(self::JOB_DONE, $worker->line()));
        $this->one->startDaemon();
        $this->two->awaitRelease($key);
        self::assertSame('', $this->log());
    }

    /**
     * One job succeeds and one fails. A paused worker does not look for the next job. The outage
     * lasts until a third worker has ended after SIGTERM.
     */
    public function testAPausedWorkerKeepsNoKeyAfterALongOutage(): void
    {
        $work = 'echo "works\n"; fgets(STDIN); $this->order === 7 || throw new DomainException();';
        $this->replaceStatement('ship($this->order)', $work);
        $this->dispatch('new ShipOrder(7)', 'new ShipOrder(8)', 'new ShipOrder(9)');
        $workers = [];
        foreach ([7, 8, 9] as $order) {
            $workers[$order] = $this->artisan($this->one, 'queue:work', '--quiet', '--timeout=0');
            $workers[$order]->expect('works');
        }
        $this->one->daemon->kill();
        $workers[9]->signal(SIGTERM);
        $this->write('storage/framework/down', '{}');
        array_map(fn ($worker) => $worker->proceed(), $workers);
        foreach ($workers as $worker) {
            self::assertStringContainsString('has not confirmed a release', $worker->line());
        }
        $workers[9]->finish();
        $this->one->startDaemon();
        foreach ([7, 8, 9] as $order) {
            $this->two->awaitRelease(self::PREFIX . "laravel-queue-overlap:ShipOrder:$order");
        }
    }

    public static function middlewares(): array
    {
        return ['rlockd' => ['Rlock\Laravel'], "Laravel's own" => ['Illuminate\Queue\Middleware']];
    }

    /** @dataProvider middlewares */
    public function testAJobDoesNotOverlapAfterAnOutage(string $namespace): void
    {
        $this->reconfigure('cache', 'default', 'redis');
        $this->replaceStatement('use Rlock\Laravel\Without', "use $namespace\WithoutOverlapping;");
        $this->dispatch('new ShipOrder(7)', 'new ShipOrder(7)');
        $this->holdThroughOutage(function (): void {
            $this->work($this->one);
            $this->awaitRun(1);
        });
        $this->replaceStatement('ship($this->order)', 'exit("overlap");');
        $this->schedule('');
        $output = $this->work($this->two)->finish();
        self::assertStringContainsString('ShipOrder', $output, 'the worker has tried the job');
        self::assertStringNotContainsString('overlap', $output);
        self::assertSame('', $this->log());
    }

    public function testTheOptionTtl(): void
    {
        $this->configure('rlock', ['ttl' => 70.5]);
        $this->dispatch('new ShipOrder(7)');
        $this->work($this->one);
        $this->awaitRun(1);
        $lease = $this->one->client->inspect($this->heldKey($this->one))['lease'];
        self::assertSame(70_500, $lease['ttl_ms']);
    }

    public function testAnOutageOfRedisFailsTheAttempt(): void
    {
        $this->schedule('$schedule->call(fn () => (new Rlock\Laravel\WithoutOverlapping(7))
            ->handle(new ShipOrder(7), fn () => exit(1)));');
        $this->redis->kill();
        $this->artisan($this->one, 'schedule:run')->finish();
        self::assertStringContainsString('UnavailableException', $this->log());
    }

    /** An outer middleware gets the result of the job, and could iterate over it. */
    public function testAJobThatIsAGeneratorIsRefused(): void
    {
        $this->schedule('$schedule->call(function () {
            $middleware = new Rlock\Laravel\WithoutOverlapping(7);
            try { [...$middleware->handle(new ShipOrder(7), fn () => yield print("ran\n"))]; }
            catch (LogicException $refusal) { echo $refusal->getMessage(), "\n"; }
            fgets(STDIN);
        });');
        $scheduler = $this->artisan($this->one, 'schedule:run', '-q');
        self::assertStringContainsString('generator', $scheduler->line());
        $this->two->awaitRelease(self::PREFIX . 'laravel-queue-overlap:ShipOrder:7');
    }

    public function testALossIsReportedWithoutRepeatingTheJob(): void
    {
        $this->dispatch('new ShipOrder(7)');
        $worker = $this->work($this->one);
        $this->awaitRun(1);
        $this->one->rlock('force-unlock', $this->heldKey($this->one));
        $this->endTask();
        self::assertMatchesRegularExpression(self::JOB_DONE, $worker->finish());
        self::assertStringContainsString('LostException', $this->log());
    }

    public function testDontReleaseAndTheLockOfAnUnchangedHost(): void
    {
        $this->configure('rlock', ['prefix' => 'db_shop:']);
        $this->schedule('$schedule->call(function () {
            app()->instance("cache.store", cache()->store("redis"));
            $job = new ShipOrder(7);
            $old = new Illuminate\Queue\Middleware\WithoutOverlapping(7, null, 60);
            $new = (new Rlock\Laravel\WithoutOverlapping(7))->dontRelease();
            $old->handle($job, fn () => printf("old\n") && $new->handle($job, fn () => exit(1)));
            $new->handle($job, fn () => printf("new\n") && $old->handle($job, fn () => exit(2)));
        });');
        self::assertSame("old\nnew\n", $this->artisan($this->one, 'schedule:run', '-q')->finish());
    }

    public function testStagingDoesNotDelayTheJobOfProduction(): void
    {
        $this->dispatch('new ShipOrder(7)', 'new ShipOrder(7)');
        $this->work($this->one);
        $this->awaitRun(1);
        $this->reconfigure('app', 'env', 'staging');
        $this->classes = str_replace('ship($this->order)', 'exit("ran")', $this->classes);
        $this->schedule('');
        self::assertStringEndsWith('ran', $this->work($this->one)->finish());
    }

    public function testTheMiddlewareIsUsedOnlyWhereADaemonRuns(): void
    {
        $this->replaceStatement('return [new', self::example('php-laravel-test-job'));
        $this->dispatch('new ShipOrder(7)', 'new ShipOrder(8)');
        $this->work($this->one);
        $this->awaitRun(1);
        self::assertStringStartsWith(self::PREFIX, $this->heldKey($this->one));

        $this->one->daemon->kill();
        $this->reconfigure('app', 'env', 'testing');
        $this->work($this->one);
        $this->awaitRun(2);
    }

    protected function setUp(): void
    {
        self::needRedisExtension();
        parent::setUp();
    }

    private function dispatch(string ...$jobs): void
    {
        $this->schedule(implode(array_map(fn ($job) => "\$schedule->job($job);", $jobs)));
        $this->artisan($this->one, 'schedule:run')->finish();
    }

    private function work(Host $host): Process
    {
        return $this->artisan($host, 'queue:work', '--once', '--tries=9', '--sleep=0');
    }
}
