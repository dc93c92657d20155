// Uses the Node example in the way that the argument names, and prints what it gets.
import { setTimeout } from "node:timers/promises";
import { withLock } from "../../../../examples/socket/node/quiesce-lock.mjs";

const QUESTIONS = 300;

/** @param {import("../../../../examples/socket/node/quiesce-lock.mjs").Lock} lock */
async function tasks(lock) {
  const answers = await Promise.all(Array.from({ length: 20 }, lock.secondsLeft));
  return `${answers.filter((left) => left === 0).length} zeros`;
}

/** @param {import("../../../../examples/socket/node/quiesce-lock.mjs").Lock} lock */
async function loss(lock) {
  await lock.secondsLeft();
  console.log("holding");
  while ((await lock.secondsLeft()) > 0) await setTimeout(10);
  let sum = 0;
  for (let i = 0; i < QUESTIONS; i++) sum += await lock.secondsLeft();
  return `${sum} seconds`;
}

console.log("result:", await withLock("job", "", process.argv[2] === "loss" ? loss : tasks));
