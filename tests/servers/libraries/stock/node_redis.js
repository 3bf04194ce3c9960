// Uses node-redis at its default settings. Each line of input runs one round, which prints `ok` or `error: TEXT`.

const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { createInterface } = require("node:readline");
const { createClient, createCluster, defineScript } = require("redis");

const { TOPOLOGY, ADDRESSES, USERNAME, PASSWORD, PREFIX } = process.env;

const scripts = {
  readKey: defineScript({
    // The comment gives the script a hash of its own, so that no other library loads it for this one.
    SCRIPT: "return redis.call('GET', KEYS[1]) -- node-redis",
    NUMBER_OF_KEYS: 1,
    FIRST_KEY_INDEX: 0,
    transformArguments: (key) => [key],
  }),
};

function create() {
  assert.notEqual(TOPOLOGY, "sentinel", "node-redis 4 does not support Sentinel");
  const nodes = ADDRESSES.split(",").map((address) => ({ url: `redis://${address}` }));
  const login = { username: USERNAME, password: PASSWORD };
  if (TOPOLOGY === "cluster") {
    return createCluster({ rootNodes: nodes, defaults: login, scripts });
  }
  return createClient({ ...nodes[0], ...login, scripts });
}

async function exercise(client, key) {
  const value = randomUUID();
  await client.set(key, value);
  assert.equal(await client.get(key), value);

  const pipeline = await client.multi().append(key, "p").get(key).execAsPipeline();
  assert.equal(pipeline[1], `${value}p`);

  const transaction = await client.multi().append(key, "t").get(key).exec();
  assert.equal(transaction[1], `${value}pt`);

  assert.equal(await client.readKey(key), `${value}pt`);
}

async function main() {
  const client = create();
  // Without a listener, the first lost connection ends the process.
  client.on("error", () => {});
  await client.connect();
  for await (const _ of createInterface({ input: process.stdin })) {
    try {
      // In a cluster of three shards, these tags reach all of them.
      for (const tag of ["{a}", "{b}", "{c}"]) {
        await exercise(client, `${PREFIX}${tag}node-redis`);
      }
      console.log("ok");
    } catch (error) {
      console.log(`error: ${error}`.replaceAll("\n", " "));
    }
  }
  // Open connections and reconnect timers would keep the process alive.
  process.exit();
}

main();
