<?php
// Uses phpredis at its default settings.

require __DIR__ . '/rounds.php';

// The comment gives the script a hash of its own, so that no other library loads it for this one.
const SCRIPT = "return redis.call('GET', KEYS[1]) -- phpredis";

function find_primary(array $sentinels): array
{
    foreach ($sentinels as $address) {
        [$host, $port] = explode(':', $address);
        try {
            $sentinel = new RedisSentinel(['host' => $host, 'port' => (int) $port, 'auth' => getenv('SENTINEL_PASSWORD')]);
            if ($primary = $sentinel->getMasterAddrByName(getenv('MASTER_NAME'))) {
                return $primary;
            }
        } catch (RedisException) {
            // This sentinel may be restarting.
        }
    }
    throw new RedisException('no sentinel knows the primary');
}

function connect(): Redis|RedisCluster
{
    $addresses = explode(',', getenv('ADDRESSES'));
    $login = [getenv('USERNAME'), getenv('PASSWORD')];
    if (getenv('TOPOLOGY') === 'cluster') {
        // With phpredis 6.2.0, the first command after a switchover sometimes ends in a segmentation fault.
        return new RedisCluster(null, $addresses, auth: $login);
    }
    [$host, $port] = getenv('TOPOLOGY') === 'sentinel' ? find_primary($addresses) : explode(':', $addresses[0]);
    return new Redis(['host' => $host, 'port' => (int) $port, 'auth' => $login]);
}

function exercise(Redis|RedisCluster $client, string $key): void
{
    $value = uniqid();
    $client->set($key, $value);
    expect('GET', $client->get($key), $value);

    // RedisCluster has no pipelines.
    if ($client instanceof Redis) {
        $value .= 'p';
        expect('the pipeline', $client->pipeline()->append($key, 'p')->get($key)->exec()[1], $value);
    }

    $value .= 't';
    expect('the transaction', $client->multi()->append($key, 't')->get($key)->exec()[1], $value);

    // phpredis returns false for NOSCRIPT, and leaves the fallback to the application.
    expect('the script', $client->evalSha(sha1(SCRIPT), [$key], 1) ?: $client->eval(SCRIPT, [$key], 1), $value);
}

$client = connect();
run_rounds('phpredis', function (string $key) use (&$client) {
    try {
        $client ??= connect();
        exercise($client, $key);
    } catch (Exception $error) {
        // phpredis does not follow a failover: the application has to ask the sentinels again.
        if (getenv('TOPOLOGY') === 'sentinel') {
            $client = null;
        }
        throw $error;
    }
});
