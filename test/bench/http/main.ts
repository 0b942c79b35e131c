/**
 * @benchmark The HTTP API compared with etcd's JSON gateway, under wrk (needs Debian and Go): ONLY=get,page,put, ROUNDS=3,
 * SECONDS=3, KEYS=500, LOGIN=1, OTHER=another binary of kvraft
 */
import { Prng } from "../../../src/env/prng.ts";
import { startWithHttp } from "../../e2e/http-cluster.ts";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { atEnd } from "../../support/processes/processes.ts";
import { keyAt, valueAt } from "../data/cluster.ts";
import { startEtcdCluster } from "../etcd/cluster.ts";
import { checked, runBenchmark } from "../support/benchmark.ts";
import { callInParallel } from "../support/callers.ts";
import { printTable, ratioWithSpread, withSpread } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";
import { awaitIdle, cpuUsDuring } from "../support/processes.ts";
import { base64, callGateway, gatewayLeader } from "./gateway.ts";
import { prepareWrk, type WrkRequest } from "./wrk.ts";

type Kind = "get" | "put" | "page";

interface Store {
  readonly name: string;
  readonly pids: readonly number[];
  readonly urls: readonly string[];
  readonly authorization: string | undefined;
  readonly leader: () => Promise<number>;
  readonly requests: Record<Kind, (number: number) => WrkRequest>;
}

/**
 * The kind of request, the connections, and the member's distance from the leader in the list of members. Reads come first,
 * because the faster store would leave itself more old versions to read past.
 */
const workloads: Record<string, readonly [Kind, number, number]> = {
  get: ["get", 64, 0],
  "get-1": ["get", 1, 0],
  "get-follower": ["get", 64, 1],
  page: ["page", 4, 0],
  put: ["put", 64, 0],
  "put-1": ["put", 1, 0],
  "put-follower": ["put", 64, 1],
};
const pageKeys = 500;
const keyCount = Math.max(pageKeys, numberOption("KEYS", pageKeys));
const hasLogin = process.env["LOGIN"] === "1";
const password = "a long password";

/** Writes all keys. etcd allows 128 operations in a transaction. */
function fill(write: (numbers: number[]) => Promise<unknown>): Promise<void> {
  const numbersFrom = (first: number): number[] =>
    Array.from({ length: Math.min(125, keyCount - first) }, (_, at) => first + at);
  return callInParallel(8, Math.ceil(keyCount / 125), (batch) => write(numbersFrom(125 * batch)));
}

function pageAt(number: number): [start: string, end: string] {
  const first = Math.min(number, keyCount - pageKeys);
  return [keyAt(first), keyAt(first + pageKeys)];
}

async function startKvraft(name: string, program: string): Promise<Store> {
  const cluster = new Cluster();
  atEnd(() => cluster[Symbol.asyncDispose]());
  for (const server of cluster.servers) server.binary = program;
  const urls = await startWithHttp(cluster);
  const client = cluster.client({ timeoutMs: 60_000 });
  await fill((numbers) =>
    client.batch(numbers.map((number) => ({ type: "put", key: keyAt(number), value: valueAt(number, 0) }))),
  );
  let authorization: string | undefined;
  if (hasLogin) {
    await client.users.add("root", password);
    await client.users.grant("root", "admin");
    await client.auth.enable();
    const login = { method: "POST", body: JSON.stringify({ user: "root", password }) };
    authorization = `Bearer ${(await (await fetch(`${urls[0]}/v1/login`, login)).json()).token}`;
  }
  const asker = hasLogin ? cluster.client({ user: "root", password }) : client;
  return {
    name,
    pids: cluster.servers.map(({ pid }) => pid),
    urls,
    authorization,
    leader: async () => (await asker.status()).findIndex(({ role }) => role === "leader"),
    requests: {
      get: (number) => ({ method: "GET", path: `/v1/kv/${keyAt(number)}` }),
      put: (number) => ({ method: "PUT", path: `/v1/kv/${keyAt(number)}`, body: valueAt(number, 1) }),
      page: (number) => ({ method: "GET", path: `/v1/kv?start=${pageAt(number).join("&end=")}` }),
    },
  };
}

async function startEtcd(): Promise<Store> {
  const { urls, pids } = await startEtcdCluster();
  const call = (method: string, body?: object) => callGateway(urls[0], method, body);
  const putOf = (number: number, changes: number): object => ({
    key: base64(keyAt(number)),
    value: base64(valueAt(number, changes)),
  });
  await fill((numbers) =>
    call("kv/txn", { success: numbers.map((each) => ({ requestPut: putOf(each, 0) })) }),
  );
  const leader = await gatewayLeader(urls);
  let authorization: string | undefined;
  if (hasLogin) {
    await call("auth/user/add", { name: "root", password });
    await call("auth/user/grant", { user: "root", role: "root" });
    await call("auth/enable");
    authorization = (await call("auth/authenticate", { name: "root", password })).token;
  }
  const post = (method: string, body: object): WrkRequest => ({
    method: "POST",
    path: `/v3/kv/${method}`,
    body: JSON.stringify(body),
  });
  return {
    name: "etcd",
    pids,
    urls,
    authorization,
    leader: async () => (hasLogin ? leader : gatewayLeader(urls)),
    requests: {
      get: (number) => post("range", { key: base64(keyAt(number)) }),
      put: (number) => post("put", putOf(number, 1)),
      page: (number) =>
        post("range", { key: base64(pageAt(number)[0]), range_end: base64(pageAt(number)[1]) }),
    },
  };
}

/** Warms a workload up, and returns a function that measures one round of it. */
async function prepare(store: Store, name: string): Promise<() => Promise<{ us: number; rate: number }>> {
  const [kind, connections, distance] = workloads[name];
  const prng = new Prng(1);
  const run = await prepareWrk({
    url: store.urls[((await store.leader()) + distance) % store.urls.length],
    connections,
    authorization: store.authorization,
    requests: Array.from({ length: Math.min(keyCount, 50_000) }, () =>
      store.requests[kind](prng.int(0, keyCount - 1)),
    ),
  });
  await run(1);
  return async () => {
    let [count, rate] = [0, 0];
    const cpuUs = await cpuUsDuring(store.pids, async () => {
      ({ count, perSecond: rate } = checked(`${store.name}, ${name}`, await run(numberOption("SECONDS", 3))));
    });
    return { us: cpuUs / count, rate };
  };
}

await runBenchmark(async () => {
  const { OTHER } = process.env;
  const stores = [await startKvraft("kvraft", binary), await startEtcd()];
  if (OTHER) stores.push(await startKvraft("other", OTHER));
  await awaitIdle(
    stores.flatMap(({ pids }) => pids),
    800,
    120_000,
  );
  const [cpuRows, rateRows]: string[][][] = [[], []];
  for (const name of namesOption("ONLY", Object.keys(workloads))) {
    const measures = [];
    for (const store of stores) measures.push(await prepare(store, name));
    const [times, rates]: number[][][] = [stores.map(() => []), stores.map(() => [])];
    for (let round = 0; round < numberOption("ROUNDS", 3); round++)
      for (const [at, measure] of measures.entries()) {
        const { us, rate } = await measure();
        times[at].push(us);
        rates[at].push(rate);
      }
    cpuRows.push([
      name,
      ...times.map(withSpread),
      ...times.slice(1).map((theirs) => ratioWithSpread(theirs, times[0])),
    ]);
    rateRows.push([
      name,
      ...rates.map(withSpread),
      ...rates.slice(1).map((theirs) => ratioWithSpread(rates[0], theirs)),
    ]);
  }
  const names = stores.map(({ name }) => name);
  console.log("Microseconds of CPU time for each request, of three servers together.\n");
  printTable(["", ...names, ...names.slice(1).map((name) => `${name} / kvraft`)], cpuRows);
  console.log("Requests per second.\n");
  printTable(["", ...names, ...names.slice(1).map((name) => `kvraft / ${name}`)], rateRows);
});
