// Uses examples/languages/cache.mjs. It answers the requests "get ID PAUSE_MS" and "barrier 0 0" as shop.cjs does.

const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { createClient } = require("@redis/client");
const mysql = require("mysql2/promise");

async function main() {
  const { Cache, barrier } = await import("../../../../../examples/languages/cache.mjs");
  const client = await createClient({ url: `redis://${process.env.REDIS}` }).connect();
  const products = new Cache((command) => client.sendCommand(command), process.env.TARGET, "products");
  const account = { database: "shop", user: "app", password: "app", allowPublicKeyRetrieval: true }; // the test's server is on loopback
  const db = await mysql.createConnection({ host: "127.0.0.1", port: Number(process.env.PRIMARY_PORT), ...account });

  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [kind, id, pause] = line.split(" ");
    if (kind === "barrier") {
      console.log((await barrier("products")) ? "hit 1" : "miss 1");
      continue;
    }

    let outcome = "hit";
    const version = await products.get(`product:${id}`, 3600, async () => {
      outcome = "miss";
      const [rows] = await db.query("SELECT version FROM products WHERE id = ?", [id]);
      await sleep(Number(pause));
      return String(rows[0].version);
    });
    console.log(outcome, version);
  }
}

main();
