// Competes for a lock with a client of its own. It follows the one rule, but leaves it to Node to close the connection at the
// end of file, as socat does too. ../doc.go says what it prints.
import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

const micros = () => Number(process.hrtime.bigint() / 1000n);

/**
 * @param {string} token
 * @param {number} untilMillis
 */
async function step(token, untilMillis) {
  const now = micros();
  if (now >= untilMillis * 1000) return false;
  console.log(`work ${token} ${now}`);
  await setTimeout(5);
  return true;
}

/** @param {import("node:net").Socket} socket */
async function compete(socket) {
  await once(socket, "connect");
  const reader = createInterface({ input: socket });
  for (const source of [socket, reader]) source.on("error", () => reader.close());
  const lines = reader[Symbol.asyncIterator]();
  /** @type {(line: string) => Promise<string[]>} */
  const ask = (line) => {
    socket.write(`${line}\n`);
    return lines.next().then(({ value }) => (value ?? "").split(" "), () => []);
  };
  const [granted, token] = await ask("lock job");
  if (granted !== "granted") throw new Error("the lock was not granted");
  let until = 0;
  for (let steps = 0; steps < 5 || existsSync(process.argv[2]); steps++) {
    const [word, time] = await ask(`ping ${Math.floor(micros() / 1000)}`);
    if (word !== "valid") {
      while (await step(token, until));
      return;
    }
    until = Number(time);
    await step(token, until);
  }
}

for (;;) {
  const socket = connect(process.env.QUIESCE_SOCKET ?? "");
  try {
    await compete(socket);
  } catch (error) {
    console.log(String(error));
    await setTimeout(100);
  } finally {
    socket.destroy();
  }
}
