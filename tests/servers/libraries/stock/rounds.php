<?php
// What the scripts for phpredis and Predis share.

// PHP prints warnings to stdout, where the test expects one line for each round.
ini_set('display_errors', 'stderr');

function expect(string $step, mixed $actual, string $expected): void
{
    if ($actual !== $expected) {
        throw new RuntimeException("wrong result of $step: " . json_encode($actual));
    }
}

/** Runs one round for each line of input, and prints `ok` or `error: TEXT`. `$exercise` gets a key. */
function run_rounds(string $library, callable $exercise): void
{
    while (fgets(STDIN) !== false) {
        try {
            // In a cluster of three shards, these tags reach all of them.
            foreach (['{a}', '{b}', '{c}'] as $tag) {
                $exercise(getenv('PREFIX') . $tag . $library);
            }
            echo "ok\n";
        } catch (Exception $error) {
            echo 'error: ', $error::class, ': ', strtr($error->getMessage(), "\n", ' '), "\n";
        }
    }
}
