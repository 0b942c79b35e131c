// The client of everyday.ts. It reads the name of a workload from each line of stdin, runs it, and prints the number of calls.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd3 } from "etcd3";

const [kind, endpoints] = process.argv.slice(2);
const value = "v".repeat(256);
const keyCount = 1000;

async function connect() {
  if (kind === "etcd") {
    const { ETCDCTL_ENDPOINTS, ETCDCTL_CACERT, ETCDCTL_USER } = JSON.parse(endpoints);
    const [username, password] = ETCDCTL_USER.split(":");
    const credentials = { rootCertificate: readFileSync(ETCDCTL_CACERT) };
    const client = new Etcd3({ hosts: ETCDCTL_ENDPOINTS, credentials, auth: { username, password } });
    return { get: (key) => client.get(key).string(), put: (key) => client.put(key).value(value).exec() };
  }
  const { makeKVClient } = await import(
    new URL("../../../dist/library/client/kv-client.js", import.meta.url)
  );
  const client = makeKVClient(endpoints, { timeoutMs: 30_000 });
  return { get: (key) => client.get(key), put: (key) => client.put(key, value) };
}

const store = await connect();
const put = (number) => store.put(`k${number % keyCount}`);
async function get(number) {
  if ((await store.get(`k${number % keyCount}`)) !== value) throw new Error(`${kind} gives a wrong value`);
}

/** The callers, the seconds of a round, and one call. A fixed number of calls would give the faster store too short a round. */
const workloads = {
  idle: [1, 5, () => sleep(1000)],
  trickle: [1, 4, (number) => Promise.all([sleep(10), (number % 5 ? get : put)(number)])],
  "get-1": [1, 2, get],
  "put-1": [1, 2, put],
  "get-64": [64, 3, get],
  "put-64": [64, 3, put],
};

await Promise.all(Array.from({ length: keyCount }, (_, number) => put(number)));
for await (const name of createInterface({ input: process.stdin })) {
  const [callers, seconds, call] = workloads[name];
  const endMs = performance.now() + 1000 * seconds;
  let count = 0;
  const caller = async () => {
    while (performance.now() < endMs) await call(count++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  console.log(count);
}
process.exit(0);
