<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

/** @internal Lists keys, and writes them in the format that all libraries of rlockd share. */
final class Keys
{
    private const MAX_LISTED = 5;

    /** No valid key is longer. */
    private const MAX_BYTES = 512;

    /**
     * Unlike array_unique(), this leaves a key that is no string for the daemon to refuse.
     *
     * @template T
     * @param array<T> $keys
     * @return list<T>
     */
    public static function withoutRepetitions(array $keys): array
    {
        $different = [];
        foreach (array_values($keys) as $index => $key) {
            $different[is_string($key) ? "key $key" : $index] = $key;
        }
        return array_values($different);
    }

    /** Returns a key as JSON. It also accepts what the daemon has refused as a key. */
    public static function quote(mixed $key): string
    {
        if (is_string($key) && strlen($key) > self::MAX_BYTES) {
            $key = substr($key, 0, self::MAX_BYTES) . '...';
        }
        $flags = JSON_UNESCAPED_UNICODE | JSON_UNESCAPED_SLASHES | JSON_INVALID_UTF8_SUBSTITUTE;
        return (string) json_encode($key, $flags | JSON_PARTIAL_OUTPUT_ON_ERROR);
    }

    /**
     * Returns a text such as `[key "a"]` or `[keys "a", "b"]`.
     *
     * @param non-empty-list<mixed> $keys
     */
    public static function label(array $keys): string
    {
        $list = implode(', ', array_map(self::quote(...), array_slice($keys, 0, self::MAX_LISTED)));
        $unlisted = array_key_last($keys) + 1 - self::MAX_LISTED;
        if ($unlisted > 0) {
            $list .= ", and $unlisted more";
        }
        return array_key_last($keys) === 0 ? "[key $list]" : "[keys $list]";
    }

    /**
     * Appends the label to a message, unless that already names the keys.
     *
     * @param non-empty-list<mixed> $keys
     */
    public static function append(string $message, array $keys): string
    {
        $label = self::label($keys);
        $isQuoted = array_key_last($keys) === 0 && is_string($keys[0])
            && str_contains($message, self::quote($keys[0]));
        return $isQuoted || str_ends_with($message, $label) ? $message : "$message $label";
    }
}
