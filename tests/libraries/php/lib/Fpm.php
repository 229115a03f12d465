<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** A real php-fpm that runs as an ordinary user, and a FastCGI client for it. */
final class Fpm
{
    private const BEGIN_REQUEST = 1;
    private const END_REQUEST = 3;
    private const PARAMS = 4;
    private const STDIN = 5;
    private const STDOUT = 6;

    public readonly Process $master;
    private readonly string $socket;

    public function __construct(private readonly Stage $stage, Host $host, string $options = '')
    {
        $program = sprintf('/usr/sbin/php-fpm%d.%d', PHP_MAJOR_VERSION, PHP_MINOR_VERSION);
        Stage::needPackage('php-fpm', is_executable($program));
        $this->socket = "$host->socket.fpm";
        $stage->write(basename($host->socket) . '.ini', <<<END
            [global]
            error_log = $this->socket.log
            [pool]
            listen = $this->socket
            pm = static
            pm.max_children = 1
            env[RLOCK_SOCKET] = $host->socket
            $options
            END);
        chmod($stage->directory, 0777);
        $asNobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'];
        $asUser = posix_getuid() === 0 ? [...$asNobody, '--pdeathsig=KILL'] : [];
        $this->master = $stage->start([...$asUser, $program, '-F', '-y', "$host->socket.ini"]);
        Stage::await(fn () => file_exists($this->socket));
    }

    /** Requests a page of the stage's directory, and returns the connection. */
    public function request(string $page, array $variables = [])
    {
        $variables['SCRIPT_FILENAME'] = "{$this->stage->directory}/$page";
        $params = '';
        foreach ($variables + ['REQUEST_METHOD' => 'GET'] as $name => $value) {
            $params .= pack('NN', 1 << 31 | strlen($name), 1 << 31 | strlen($value));
            $params .= $name . $value;
        }
        Stage::await(function () use (&$connection) {
            return $connection = @stream_socket_client("unix://$this->socket");
        });
        stream_set_timeout($connection, Stage::LONG);
        fwrite($connection, self::record(self::BEGIN_REQUEST, pack('nx6', 1)));
        fwrite($connection, self::record(self::PARAMS, $params) . self::record(self::PARAMS, ''));
        fwrite($connection, self::record(self::STDIN, ''));
        stream_socket_shutdown($connection, STREAM_SHUT_WR); // or the worker waits for our close
        return $connection;
    }

    /** Reads the response to a request. Returns its body. */
    public static function response($connection): string
    {
        $text = '';
        do {
            $header = unpack('x/Ctype/x2/nlength/Cpadding', stream_get_contents($connection, 8));
            $content = stream_get_contents($connection, $header['length'] + $header['padding']);
            if ($header['type'] === self::STDOUT) {
                $text .= substr($content, 0, $header['length']);
            }
        } while ($header['type'] !== self::END_REQUEST);
        return explode("\r\n\r\n", $text, 2)[1];
    }

    private static function record(int $type, string $content): string
    {
        return pack('CCnnn', 1, $type, 1, strlen($content), 0) . $content;
    }
}
