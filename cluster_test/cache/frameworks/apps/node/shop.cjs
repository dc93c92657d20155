// A shop that uses mysql2 and cache-manager with their default settings. See ../../doc.go for the requests.

const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const KeyvRedis = require("@keyv/redis").default;
const { createCache } = require("cache-manager");
const { Keyv } = require("keyv");
const mysql = require("mysql2/promise");

const cache = createCache({ stores: [new Keyv({ store: new KeyvRedis(`redis://${process.env.REDIS}`) })] });

function connect(port) {
  const account = { database: "shop", user: "app", password: "app", allowPublicKeyRetrieval: true }; // the test's server is on loopback
  return mysql.createConnection({ host: "127.0.0.1", port: Number(port), ...account });
}

async function product(id, server, pause) {
  let outcome = "hit";
  async function loadProduct(id) {
    outcome = "miss";
    const [rows] = await server.query("SELECT * FROM products WHERE id = ?", [id]);
    await sleep(pause);
    return rows[0];
  }
  const found = await cache.wrap(`product:${id}`, () => loadProduct(id), 3_600_000);
  return `${outcome} ${found.version}`;
}

async function keepOtherData(id) {
  await cache.set(`lock:product:${id}`, "held");
  await cache.set(`product:${id}:views`, 7);
  await cache.set(`product:${id}:draft`, { name: `Product number ${id}`, note: "not saved yet" });
  return "stored 0";
}

async function inTransaction(id, server, pause) {
  await server.beginTransaction();
  await server.query("SELECT COUNT(*) FROM products");
  await sleep(pause);
  const answer = await product(id, server, 0);
  await server.commit();
  return answer;
}

async function main() {
  const primary = await connect(process.env.PRIMARY_PORT);
  const replica = await connect(process.env.REPLICA_PORT);
  const handlers = {
    other: keepOtherData,
    plain: (id, pause) => product(id, primary, pause),
    replica: (id, pause) => product(id, replica, pause),
    transaction: (id, pause) => inTransaction(id, primary, pause),
  };
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [kind, id, pause] = line.split(" ");
    console.log(await handlers[kind](Number(id), Number(pause)));
  }
  process.exit(0);
}

main();
