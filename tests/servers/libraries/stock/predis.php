<?php
// Uses Predis at its default settings.

require 'Predis/autoload.php';
require __DIR__ . '/rounds.php';

class ReadKey extends Predis\Command\ScriptCommand
{
    public function getScript()
    {
        // The comment gives the script a hash of its own, so that no other library loads it for this one.
        return "return redis.call('GET', KEYS[1]) -- predis";
    }

    protected function getKeysCount()
    {
        return 1;
    }
}

function connect(): Predis\Client
{
    $urls = array_map(fn ($address) => "tcp://$address", explode(',', getenv('ADDRESSES')));
    $options = [
        'parameters' => ['username' => getenv('USERNAME'), 'password' => getenv('PASSWORD')],
        'commands' => ['readkey' => ReadKey::class],
    ];
    if (getenv('TOPOLOGY') === 'cluster') {
        return new Predis\Client($urls, $options + ['cluster' => 'redis']);
    }
    if (getenv('TOPOLOGY') === 'sentinel') {
        $sentinels = array_map(fn ($url) => "$url?password=" . urlencode(getenv('SENTINEL_PASSWORD')), $urls);
        return new Predis\Client($sentinels, $options + ['replication' => 'sentinel', 'service' => getenv('MASTER_NAME')]);
    }
    return new Predis\Client($urls[0], $options);
}

$client = connect();
run_rounds('predis', function (string $key) use ($client) {
    $value = uniqid();
    $client->set($key, $value);
    expect('GET', $client->get($key), $value);

    $value .= 'p';
    expect('the pipeline', $client->pipeline()->append($key, 'p')->get($key)->execute()[1], $value);

    // Predis 2 has no transactions in a cluster.
    if (getenv('TOPOLOGY') !== 'cluster') {
        $value .= 't';
        expect('the transaction', $client->transaction()->append($key, 't')->get($key)->execute()[1], $value);
    }

    expect('the script', $client->readkey($key), $value);
});
