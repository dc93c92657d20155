// Cache-aside with a lease, the barrier and the watermark. Copy it with lease.lua and fill.lua; see docs/languages.md.

import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const LEASE = readFileSync(new URL("lease.lua", import.meta.url), "utf8");
const FILL = readFileSync(new URL("fill.lua", import.meta.url), "utf8");
const WAIT_MS = 3000;

export class Cache {
  #watermarkMs = 0;
  #nextPoll = 0;

  /**
   * @param {(command: string[]) => Promise<any>} send sends a command to Redis
   * @param {string} target CLUSTER/TARGET
   * @param {string} name the name of the cache
   */
  constructor(send, target, name) {
    this.send = send;
    this.target = target;
    this.name = name;
  }

  /**
   * Returns the cached value, or loads it and caches it for some seconds. It caches neither null nor undefined.
   * @template {string | null | undefined} Loaded
   * @param {string} key
   * @param {number} seconds
   * @param {() => Promise<Loaded>} load
   * @returns {Promise<string | Loaded>}
   */
  async get(key, seconds, load) {
    const lease = ["2", key, `qg:{${key}}`, randomUUID()];
    const until = performance.now() + WAIT_MS;

    while (performance.now() < until) {
      const [outcome, result] = await this.send(["EVAL", LEASE, ...lease, String(await this.watermark())]);
      if (outcome === "hit") return result;
      if (outcome === "wait") {
        await sleep(20);
        continue;
      }

      try {
        const value = await load();
        const fill = value === undefined || value === null ? [] : [result, value, String(seconds)];
        await this.send(["EVAL", FILL, ...lease, ...fill]);
        return value;
      } catch (error) {
        await this.send(["EVAL", FILL, ...lease]);
        throw error;
      }
    }

    return load();
  }

  /**
   * Returns the time up to which Quiesce has invalidated all changed keys. It asks Redis once a second.
   * @returns {Promise<number>}
   */
  async watermark() {
    if (performance.now() >= this.#nextPoll) {
      const found = JSON.parse((await this.send(["HGET", "qg:marker:{0}watermarks", this.target])) ?? "{}");
      this.#watermarkMs = found.caches?.[this.name]?.as_of_ms ?? 0;
      this.#nextPoll = performance.now() + 1000;
    }
    return this.#watermarkMs;
  }
}

/**
 * Reports whether the caches have every change that was committed before the call. It asks the local agent.
 * @param {...string} caches
 * @returns {Promise<boolean>}
 */
export async function barrier(...caches) {
  const agent = connect({ path: process.env.QUIESCE_SOCKET ?? "", signal: AbortSignal.timeout(1000) });
  agent.write(`barrier ${caches.join(" ")} wait=500ms\n`);

  let response = "";
  try {
    for await (const chunk of agent) {
      response += chunk;
      if (response.endsWith("\n")) break;
    }
  } catch {
    return false;
  }
  return response === "current\n";
}
