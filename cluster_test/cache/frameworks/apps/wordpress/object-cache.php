<?php

// A drop-in that keeps WordPress' object cache in Redis, under the same keys as the plugin Redis Object Cache: the
// prefix of the tables, the group and the key. WordPress supplies the functions for several keys at once.

function drop_in_redis(): Redis
{
    static $redis = null;
    if ($redis === null) {
        $redis = new Redis();
        $redis->connect(WP_REDIS_HOST, WP_REDIS_PORT);
    }
    return $redis;
}

/** Returns the values that this request has seen, and the groups that are kept only there. */
function drop_in_memory(): stdClass
{
    static $memory = null;
    return $memory ??= (object) ['values' => [], 'localGroups' => []];
}

function drop_in_name(int|string $key, string $group): string
{
    $parts = [trim($GLOBALS['table_prefix'], '_'), $group ?: 'default', (string) $key];
    return implode(':', str_replace(':', '-', $parts));
}

function drop_in_is_shared(string $group): bool
{
    return !in_array($group, drop_in_memory()->localGroups, true);
}

function wp_cache_init(): void
{
    drop_in_redis();
}

function wp_cache_get(int|string $key, string $group = '', bool $force = false, ?bool &$found = null): mixed
{
    $name = drop_in_name($key, $group);
    $stored = drop_in_memory()->values[$name] ?? false;
    if (($force || $stored === false) && drop_in_is_shared($group)) {
        $stored = drop_in_redis()->get($name);
        drop_in_memory()->values[$name] = $stored;
    }
    $found = $stored !== false;
    return $found ? unserialize($stored) : false;
}

function wp_cache_set(int|string $key, mixed $value, string $group = '', int $expire = 0): bool
{
    $name = drop_in_name($key, $group);
    drop_in_memory()->values[$name] = serialize($value);
    if (drop_in_is_shared($group)) {
        drop_in_redis()->set($name, serialize($value), $expire > 0 ? ['ex' => $expire] : []);
    }
    return true;
}

function wp_cache_add(int|string $key, mixed $value, string $group = '', int $expire = 0): bool
{
    wp_cache_get($key, $group, false, $found);
    return !$found && wp_cache_set($key, $value, $group, $expire);
}

function wp_cache_replace(int|string $key, mixed $value, string $group = '', int $expire = 0): bool
{
    wp_cache_get($key, $group, false, $found);
    return $found && wp_cache_set($key, $value, $group, $expire);
}

function wp_cache_delete(int|string $key, string $group = ''): bool
{
    unset(drop_in_memory()->values[drop_in_name($key, $group)]);
    return drop_in_redis()->del(drop_in_name($key, $group)) > 0;
}

/** Removes only the keys of this site, because other applications use the same Redis. */
function wp_cache_flush(): bool
{
    drop_in_memory()->values = [];
    $keys = drop_in_redis()->keys(trim($GLOBALS['table_prefix'], '_') . ':*');
    return $keys === [] || drop_in_redis()->del($keys) > 0;
}

function wp_cache_add_non_persistent_groups(array|string $groups): void
{
    array_push(drop_in_memory()->localGroups, ...(array) $groups);
}

function wp_cache_close(): bool
{
    return true;
}
