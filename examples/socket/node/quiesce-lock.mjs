// A lock through Quiesce's local socket. Copy this file; docs/socket.md describes the protocol.
import { once } from "node:events";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

/**
 * @typedef {object} Lock
 * @property {number} token The fencing token.
 * @property {() => Promise<number>} secondsLeft How long you may work from now on. Ask before each step, and stop if it is too little.
 */

/**
 * Waits for a lock, and holds it until the work has ended. The name must have no spaces.
 * @template T
 * @param {string} name
 * @param {string} options
 * @param {(lock: Lock) => Promise<T>} work
 * @returns {Promise<T>}
 */
export async function withLock(name, options, work) {
  const path = process.env.QUIESCE_SOCKET;
  if (!path) throw new Error("QUIESCE_SOCKET is not set");
  // With allowHalfOpen, only the end of the work closes the connection, and not the end of file.
  const socket = connect({ path, allowHalfOpen: true });
  try {
    await once(socket, "connect");
    const reader = createInterface({ input: socket });
    for (const source of [socket, reader]) source.on("error", () => reader.close());
    const lines = reader[Symbol.asyncIterator]();
    const ask = (/** @type {string} */ line) => {
      socket.write(`${line}\n`);
      return lines.next().then(({ value }) => value ?? "", () => "");
    };
    reader.on("line", (line) => {
      if (/^(lost|error) /.test(line)) reader.close(); // no answer follows the agent's last line
    });
    const secondsLeft = async () => {
      const answer = await Promise.race([ask(`ping ${Math.floor(performance.now())}`), setTimeout(5000, "", { ref: false })]);
      return answer.startsWith("valid ") ? Math.max(0, Number(answer.split(" ")[1]) - performance.now()) / 1000 : 0;
    };
    const answer = await ask(`lock ${name} ${options}`);
    if (!answer.startsWith("granted ")) throw new Error(`lock ${name}: ${answer || "the agent has gone"}`);
    return await work({ token: Number(answer.split(" ")[1]), secondsLeft });
  } finally {
    socket.destroy();
  }
}
