// Takes a lock through openapi-fetch, with the types that openapi-typescript generates.
import createClient from "openapi-fetch";
import type { components, paths } from "./quiesce.js";

const quiesce = createClient<paths>({ baseUrl: process.argv[2] });

async function open(name: string): Promise<string> {
  const { data, error } = await quiesce.POST("/v1/sessions", { body: { name, ttl_ms: 10_000 } });
  if (error) throw new Error(error.detail);
  return data.id;
}

const first = await open("worker-1");
const second = await open("worker-2");

const locks = [{ name: "report" }];
const taken = await quiesce.POST("/v1/locks/acquire", { body: { session: first, locks } });
if (taken.error) throw new Error(taken.error.detail);
const grants = taken.data.grants ?? [];
for (const grant of grants) console.log("worker-1 took the lock", grant.name);

const refused = await quiesce.POST("/v1/locks/acquire", { body: { session: second, locks } });
const held: components["schemas"]["Problem"]["code"] = "lock_held";
if (refused.error?.code === held) console.log("worker-2 did not:", refused.error.code);

const found = await quiesce.GET("/v1/locks", { params: { query: { name: "report" } } });
for (const lock of found.data?.locks ?? []) {
  console.log(lock.holders?.[0]?.session_name, "holds the lock", lock.name);
}

const released = await quiesce.POST("/v1/locks/release", { body: { session: first, locks: grants } });
if (released.error) throw new Error(released.error.detail);
console.log("worker-1 released the lock report");

const services = await quiesce.GET("/v1/services", { params: { query: { prefix: "sh" } } });
for (const service of services.data?.services ?? []) {
  console.log("the services that begin with sh:", service.name);
}
