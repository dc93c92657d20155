// Writes a row under a lock, and shows that MySQL refuses the token of a former holder.
import { execFileSync } from "node:child_process";
import { withLock } from "./quiesce-lock.mjs";

/**
 * Use your own MySQL driver here. The standard library has none, so this runs the command line client.
 * @param {number} token
 */
function write(token) {
  const update = `UPDATE reports SET runs = runs + 1, fence_token = ${token} WHERE id = 1 AND fence_token <= ${token}`;
  const changed = execFileSync("mysql", ["-Ne", `${update}; SELECT ROW_COUNT()`, "shop"], { encoding: "utf8" });
  console.log(`token ${token}: ${Number(changed) ? "written" : "refused"}`);
}

function report() {
  return withLock("report", "wait=30s", async (lock) => {
    if ((await lock.secondsLeft()) < 1) throw new Error("the lock is lost, or about to be");
    write(lock.token);
    return lock.token;
  });
}

const former = await report();
await report();
write(former); // as if the first holder had been paused just before its write
