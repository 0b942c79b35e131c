/**
 * `make bench NAME=security`: what TLS, users and logins cost. Three clusters of three nodes run side by side: a plain one, one
 * with mutual TLS on all connections, and one with users. They take turns, so a busy machine slows all of them alike.
 *
 * Options in the environment: ROUNDS [5], OPERATIONS in each round [40000].
 *
 * @benchmark What TLS, users and logins cost, and how soon a revocation holds: ROUNDS=5, OPERATIONS=40000
 */
import { readdirSync, readFileSync } from "node:fs";
import { type KVClient, KVError } from "../../src/client/kv-client.ts";
import { enableUsers, makeClusterCertificate, worker } from "../e2e/cluster-security.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { cleanUp } from "../support/processes/processes.ts";
import { keyAt, medianOf, valueAt } from "./data/cluster.ts";

const rounds = Number(process.env["ROUNDS"] ?? 5);
const operations = Number(process.env["OPERATIONS"] ?? 40_000);
const clientCount = 64;
/** The clusters take turns this many times in a round. */
const slices = 8;
const loginEveryMs = 10;
const prefix = "app/";
const keys = Array.from({ length: 1000 }, (_, at) => prefix + keyAt(at));
const values = Array.from({ length: 997 }, (_, at) => valueAt(at, 0));
const timeoutMs = 60_000;
const operator = { user: "operator", password: "the password of the operator" };

const calls = {
  put: (client: KVClient, at: number) => client.put(keys[at % keys.length]!, values[at % values.length]!),
  get: (client: KVClient, at: number) => client.get(keys[at % keys.length]!),
};
type Kind = keyof typeof calls;

interface Subject {
  readonly cluster: Cluster;
  readonly clients: readonly KVClient[];
}

async function start(mode: "plain" | "tls" | "users"): Promise<Subject> {
  // With this memtable no store writes a file during the run. That work would be charged to a random round.
  const limits = { memtableBytes: "1GiB" };
  const cluster = await Cluster.start({
    limits,
    tls: mode === "tls" ? await makeClusterCertificate() : undefined,
  });
  if (mode === "users") {
    const client = cluster.client({ timeoutMs });
    await client.users.add(operator.user, operator.password);
    await client.users.grant(operator.user, "admin");
    await enableUsers(cluster, prefix);
  }
  const clients = Array.from({ length: clientCount }, () =>
    cluster.client({ timeoutMs, ...(mode === "users" && worker) }),
  );
  for (const client of clients) await calls.put(client, 0);
  const subject = { cluster, clients };
  for (const kind of ["put", "get"] as const) await load(subject, kind, 4 * operations);
  return subject;
}

/** The CPU time of all threads of all servers, in µs. The ticks of /proc/PID/stat are too coarse for a slice. */
function processorUs({ servers }: Cluster): Map<string, number> {
  const times = new Map<string, number>();
  for (const { pid } of servers)
    for (const task of readdirSync(`/proc/${pid}/task`))
      try {
        times.set(
          task,
          Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8"), 10) / 1000,
        );
      } catch {
        // The thread has just ended.
      }
  return times;
}

async function load({ cluster, clients }: Subject, kind: Kind, count: number) {
  const latenciesMs = new Float64Array(count);
  const before = processorUs(cluster);
  let next = 0;
  await Promise.all(
    clients.map(async (client) => {
      for (let at = next++; at < count; at = next++) {
        const startMs = performance.now();
        await calls[kind](client, at);
        latenciesMs[at] = performance.now() - startMs;
      }
    }),
  );
  const usedUs = [...processorUs(cluster)].reduce((sum, [task, us]) => sum + us - (before.get(task) ?? 0), 0);
  return { us: usedUs / count, p99Ms: latenciesMs.sort()[Math.floor(count * 0.99)]! };
}

/** Prints the medians of pairs [without, with], and the median of their ratios. */
function report(what: string, unit: string, pairs: readonly (readonly number[])[], goal: number): void {
  const ratios = pairs.map(([without, withIt]) => withIt! / without!);
  const ratio = medianOf(ratios, Number);
  const [before, after] = [0, 1].map((at) => medianOf(pairs, (pair) => pair[at]!).toFixed(1));
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  console.log(
    `${what}: ${before} -> ${after} ${unit}, ${ratio.toFixed(2)} times (${range}); goal ${goal}: ${ratio <= goal ? "met" : "MISSED"}`,
  );
}

async function compareProcessor(subjects: readonly Subject[], kind: Kind): Promise<void> {
  const results = Array.from({ length: rounds }, () => [0, 0, 0]);
  for (const sums of results)
    for (let slice = 0; slice < slices; slice++)
      for (const [at, subject] of subjects.entries())
        sums[at]! += (await load(subject, kind, Math.ceil(operations / slices))).us / slices;
  report(`CPU time of a ${kind}, with TLS`, "µs", results, 1.4);
  report(
    `CPU time of a ${kind}, with users`,
    "µs",
    results.map((sums) => sums.toSpliced(1, 1)),
    1.05,
  );
}

/** Each login opens its own connection. A server remembers a right password, so only wrong ones cost a hash each. */
async function compareLogins(subject: Subject, kind: "right" | "wrong"): Promise<void> {
  const client = subject.cluster.client({ timeoutMs: kind === "right" ? timeoutMs : 200 });
  const pairs: number[][] = [];
  let [count, totalMs] = [0, 0];
  const logIn = () =>
    kind === "right"
      ? client.auth.login(worker.user, worker.password)
      : client.auth.login(`guess${count}`, "wrong").catch(() => {});
  for (let round = 0; round < rounds; round++) {
    const calm = await load(subject, "put", operations);
    const [logins, startMs] = [[] as Promise<unknown>[], performance.now()];
    const timer = setInterval(() => {
      for (; logins.length < (performance.now() - startMs) / loginEveryMs; count++) logins.push(logIn());
    }, loginEveryMs);
    pairs.push([calm.p99Ms, (await load(subject, "put", operations)).p99Ms]);
    clearInterval(timer);
    totalMs += performance.now() - startMs;
    await Promise.all(logins);
  }
  report(
    `p99 of a put, with ${Math.round((1000 * count) / totalMs)} logins/s with ${kind} passwords`,
    "ms",
    pairs,
    1.5,
  );
}

/** Sends a get and a put to each node as soon as a revocation is acknowledged. All must be refused. */
async function measureRevocation({ cluster }: Subject): Promise<void> {
  const admin = cluster.client({ timeoutMs, ...operator });
  const pinned = cluster.ports.map((port) => cluster.client({ timeoutMs, pinned: true, ...worker }, [port]));
  const askAll = () => pinned.flatMap((client) => [calls.get(client, 0), calls.put(client, 0)]);
  const times: { putMs: number; revokeMs: number }[] = [];
  let [asked, refused] = [0, 0];
  for (let round = 0; round < 20 * rounds; round++) {
    await Promise.all(askAll());
    const startMs = performance.now();
    await calls.put(admin, 0);
    const putMs = performance.now() - startMs;
    await admin.users.revoke(worker.user, "work");
    times.push({ putMs, revokeMs: performance.now() - startMs - putMs });
    for (const outcome of await Promise.all(askAll().map((call) => call.catch((error: unknown) => error)))) {
      asked++;
      if (outcome instanceof KVError && outcome.code === "ErrPermission") refused++;
    }
    await admin.users.grant(worker.user, "work");
  }
  const [revoke, put] = (["revokeMs", "putMs"] as const).map((key) =>
    medianOf(times, (time) => time[key]).toFixed(2),
  );
  console.log(
    `a revocation takes ${revoke} ms, a put ${put} ms; ${refused} of the ${asked} next requests were refused: ${refused === asked ? "met" : "MISSED"}`,
  );
}

try {
  console.log(`3 nodes, ${clientCount} clients, median of ${rounds} rounds of ${operations} operations`);
  const subjects = [await start("plain"), await start("tls"), await start("users")] as const;
  for (const kind of ["put", "get"] as const) await compareProcessor(subjects, kind);
  await measureRevocation(subjects[2]);
  for (const kind of ["right", "wrong"] as const) await compareLogins(subjects[2], kind);
  for (const { cluster } of subjects) await cluster[Symbol.asyncDispose]();
} finally {
  await cleanUp();
}
