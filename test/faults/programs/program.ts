/**
 * A random program. The seed decides its calls. It calls the client library in any order, at any moment and with any
 * arguments, and then has nothing left to do. It prints one JSON line for each call with a known result, and one line
 * at its end.
 *
 *     bun program.ts SEED PORTS STEPS [MS]
 */

import { clientEndsOf, type KVClient, KVError, makeKVClient } from "../../../src/client/kv-client.ts";
import { Prng } from "../../../src/env/prng.ts";
import { liveBytes } from "../../support/live-bytes.ts";
import { afterRunning } from "../../support/running-time.ts";
import type { Operation } from "../history/operation.ts";
import { CacheModel } from "./cache-model.ts";

/** A call may end this much later than its deadline, in ms of running time. */
const lateMsMax = 1_500;
/** The greatest time for a status of servers that do not answer and a search for the leader together, in ms. */
const otherMsMax = 12_000;

/**
 * When a new cluster takes the place of the old one, no server answers this program any more, and each call takes its
 * whole time. So the program stops after this time, in ms. Otherwise all steps would take minutes.
 */
const stepsMsMax = 45_000;

const [seedText, portsText, stepsText, msText] = process.argv.slice(2) as [string, string, string, string?];
const prng = new Prng(Number(seedText));
const ports = portsText.split(",").map(Number);
const keys = Array.from({ length: 6 }, (_, at) => `p${seedText}/${at}`);

interface Open {
  readonly name: string;
  readonly client: KVClient;
  readonly timeoutMs: number;
  isClosed: boolean;
}

const clients: Open[] = [];
const underWay = new Set<Promise<void>>();
const problems: string[] = [];
const cached = new CacheModel(`cached${seedText}/`);
let values = 0;
let calls = 0;

function say(line: object): void {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

/** Prints a problem at once, because a program with a call that never ends does not reach its own end. */
function found(problem: string): void {
  problems.push(problem);
  process.stderr.write(`program ${seedText}: ${problem}\n`);
}

function makeClient(): Open {
  const timeoutMs = prng.pick([20, 200, 1000, 3000]);
  const some = ports.filter(() => prng.chance(2, 3));
  const addresses = (some.length > 0 ? some : ports).map((port) => ({ host: "127.0.0.1", port }));
  const client = makeKVClient(clientEndsOf(addresses), { timeoutMs });
  const open = { name: `c${clients.length + 1}`, client, timeoutMs, isClosed: false };
  clients.push(open);
  return open;
}

/** Makes a call. Checks that the call ends in time, and that it fails only with a KVError. */
function watch<T>(what: string, msMax: number, call: () => Promise<T>): Promise<T | KVError> {
  calls++;
  const timer = afterRunning(msMax, () => found(`${what} has not ended after ${Math.round(msMax)} ms`));
  const watched = call().then(
    (value) => value,
    (error: unknown) => {
      if (error instanceof KVError) return error;
      problems.push(`${what} threw ${String(error)}`);
      return new KVError("not-done", "Bug", String(error));
    },
  );
  const done = watched.then(() => {
    clearInterval(timer);
    underWay.delete(done);
  });
  underWay.add(done);
  return watched;
}

/**
 * Puts, gets or deletes a key, and records the operation for the history. The program changes the buffer of the value
 * at once.
 */
async function operate({ name, client, timeoutMs, isClosed }: Open): Promise<void> {
  const key = prng.pick(keys);
  const operation = prng.pick(["put", "put", "get", "get", "delete"] as const);
  const value = `${name}.${++values}`;
  const buffer = Buffer.from(value.padEnd(prng.chance(1, 10) ? 200_000 : 1, "."));
  const text = buffer.toString();
  const start = performance.now();
  const call = (): Promise<unknown> => {
    if (operation === "get") return client.get(key);
    if (operation === "delete") return client.delete(prng.chance(1, 2) ? key : Buffer.from(key));
    const made = client.put(key, prng.chance(1, 2) ? text : buffer);
    buffer.fill(0);
    return made;
  };
  const result = await watch(`${operation} of ${name}, ${timeoutMs} ms`, timeoutMs + lateMsMax, call);
  const end = Math.max(performance.now(), start + 1e-3);
  // The name of the cluster is a part of the key, because a new cluster has a history of its own.
  const inCluster = `${client.clusterId ?? "none"} ${key}`;
  const about = { client: `${seedText}.${name}`, operation, key: inCluster, start, end };
  const isPut = operation === "put";
  if (result instanceof KVError) {
    if (isClosed && result.code !== "Closed")
      problems.push(`a call of ${name} failed with ${result.code}, although the client was closed`);
    const outcome = result.outcome === "unknown" ? "unknown" : "failed";
    return say({ ...about, value: isPut ? text : undefined, outcome } satisfies Operation);
  }
  if (isClosed) problems.push(`${name} was closed, and did a ${operation}`);
  const seen =
    operation === "delete"
      ? { value: undefined, existed: result as boolean }
      : { value: isPut ? text : (result as string) };
  say({ ...about, ...seen, outcome: "ok" } satisfies Operation);
}

async function many({ name, client, timeoutMs }: Open): Promise<void> {
  const count = prng.int(1000, 20_000);
  const all = Array.from({ length: count }, () => client.get(prng.pick(keys)));
  await watch(`${count} gets of ${name}`, timeoutMs + 4 * lateMsMax, () => Promise.allSettled(all));
}

async function readSnapshot({ name, client }: Open): Promise<void> {
  const isWhole = prng.chance(1, 2);
  const result = await watch(`snapshot of ${name}`, otherMsMax, () =>
    client.snapshot({ fresh: prng.chance(1, 2) }),
  );
  if (result instanceof KVError) return;
  if (prng.chance(1, 4)) return result.close();
  await watch(`the pieces of a snapshot of ${name}`, otherMsMax, async () => {
    for await (const _ of result) if (!isWhole) break;
  });
}

/** Opens a cache beside writes and a compaction. It must reach the last write, or say that it is cut off. */
async function useCache({ name, client, timeoutMs }: Open): Promise<void> {
  const call = <T>(what: string, run: () => Promise<T>) =>
    watch(`${what} of ${name}`, timeoutMs + lateMsMax, run);
  const write = () => call("batch", () => cached.write(client));
  const opening = watch(`cache of ${name}`, 2 * otherMsMax, () => client.cache({ prefix: cached.prefix }));
  const [cache] = await Promise.all([opening, write(), write()]);
  if (cache instanceof KVError) return;
  cached.observe(client, cache);
  const [, , revision] = await Promise.all([
    write(),
    write(),
    write(),
    prng.chance(1, 2) && call("compact", () => client.compact()),
  ]);
  if (revision instanceof KVError) return;
  await watch(`the catching up of a cache of ${name}`, otherMsMax, async () => {
    while (cache.isCurrent && cache.revision < revision) await Bun.sleep(5);
  });
  if (prng.chance(2, 3)) cache.close();
}

async function mistake({ name, client }: Open): Promise<void> {
  const wrong = prng.pick([undefined, null, 5, [1], {}, "\ud800", new Date(), Symbol("x")]) as string;
  const call = prng.chance(1, 2) ? client.put(wrong, "v") : client.get(wrong);
  await call.then(
    () => problems.push(`${name} took ${String(wrong)} for a key`),
    (error: unknown) =>
      error instanceof TypeError || problems.push(`${name} threw ${String(error)} for a wrong key`),
  );
}

async function close(open: Open): Promise<void> {
  open.isClosed = true;
  await watch(`close of ${open.name}`, 2_500, () => open.client.close());
}

async function step(): Promise<void> {
  const open =
    clients.length === 0 || (clients.length < 8 && prng.chance(1, 12)) ? makeClient() : prng.pick(clients);
  const draw = prng.int(1, 108);
  if (draw <= 70) await operate(open);
  else if (draw <= 76) await watch(`status of ${open.name}`, otherMsMax, () => open.client.status());
  else if (draw <= 82) await watch(`members of ${open.name}`, otherMsMax, () => open.client.members());
  else if (draw <= 87) await readSnapshot(open);
  else if (draw <= 90) await many(open);
  else if (draw <= 94) await mistake(open);
  else if (draw <= 97) await close(open);
  else if (draw <= 100) await Bun.sleep(prng.int(0, 300));
  else await useCache(open);
}

const before = liveBytes();
const endMs = performance.now() + Math.min(stepsMsMax, Number(msText ?? stepsMsMax));
for (let count = 0; count < Number(stepsText) && performance.now() < endMs; count++) {
  const one = step();
  // Sometimes the next call begins before this one has ended.
  if (prng.chance(1, 2)) await one;
  else {
    underWay.add(one);
    void one.finally(() => underWay.delete(one));
  }
}
if (prng.chance(1, 2)) await Promise.all([...underWay]);
await Promise.all(clients.map(close));
await Promise.all([...underWay]);
clients.length = 0;
await Bun.sleep(100);
problems.push(...cached.problems());
say({ end: { calls, cacheViews: cached.viewCount, problems, grownBytes: liveBytes() - before } });
// This runs only if a closed client keeps the process alive.
afterRunning(5_000, () => process.exit(124)).unref();
