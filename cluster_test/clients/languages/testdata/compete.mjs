// Competes for a lock with the Node example. ../doc.go says what it prints.
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { withLock } from "../../../../examples/socket/node/quiesce-lock.mjs";

const seconds = () => Number(process.hrtime.bigint()) / 1e9;

/** @param {import("../../../../examples/socket/node/quiesce-lock.mjs").Lock} lock */
async function work(lock) {
  let until = 0;
  for (let steps = 0; steps < 5 || existsSync(process.argv[2]); steps++) {
    const asked = seconds();
    const left = await lock.secondsLeft();
    if (left === 0) {
      while (await step(lock.token, until));
      return;
    }
    until = asked + left;
    await step(lock.token, until);
  }
}

/**
 * @param {number} token
 * @param {number} until
 */
async function step(token, until) {
  const now = seconds();
  if (now >= until) return false;
  console.log(`work ${token} ${Math.floor(now * 1e6)}`);
  await setTimeout(5);
  return true;
}

for (;;) {
  try {
    await withLock("job", "", work);
  } catch (error) {
    console.log(String(error));
    await setTimeout(100);
  }
}
