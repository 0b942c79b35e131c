/**
 * What a standby costs etcd while it seeds, catches up or has halted. One caller puts into one member of etcd, interleaved with
 * a second etcd that has no standby. Both share the machine with the standby, so their ratio is the cost within etcd.
 */
import { readFileSync } from "node:fs";
import { RealEtcd } from "../../e2e/outside/standby/real-etcd.ts";
import { EtcdStandby, recordAt } from "../../e2e/outside/standby/standbys.ts";
import { until } from "../../support/wait.ts";
import { printTable, withSpread } from "../support/markdown.ts";

const workMsMax = 600_000;
const sliceMs = 250;

function megabytesOf(pid, field) {
  return (
    new RegExp(`^${field}:\\s+(\\d+)`, "m").exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1] * 1.024e-3
  );
}

async function fill(client, count, bytes) {
  const value = Buffer.alloc(bytes, "v");
  const caller = async () => {
    while (count-- > 0) await client.call("Put", { key: `k/${count % 2000}`, value });
  };
  await Promise.all(Array.from({ length: bytes > 100_000 ? 2 : 64 }, caller));
}

/** Puts until `work` has ended. etcd's memory is without the pages of its database, which the kernel can drop. */
async function putBeside(etcds, work) {
  const sides = etcds.map((etcd) => ({ client: etcd.client(), count: 0, ms: 0 }));
  let [megabytes, isOver] = [0, false];
  const ended = work.finally(() => (isOver = true));
  while (!isOver)
    for (const side of sides) {
      const beganMs = performance.now();
      for (; performance.now() - beganMs < sliceMs; side.count++)
        await side.client.call("Put", { key: "steady", value: "v" });
      side.ms += performance.now() - beganMs;
      megabytes = Math.max(megabytes, megabytesOf(etcds[0].pidOf(0), "RssAnon"));
    }
  await ended;
  const [own, other] = sides;
  return {
    ratio: own.count / own.ms / (other.count / other.ms),
    seconds: (own.ms + other.ms) / 1000,
    megabytes,
  };
}

function awaitCurrent(standby) {
  const client = standby.grpc();
  const isCurrent = () => recordAt(client, "steady").then(Boolean, () => Bun.sleep(100).then(() => false));
  return until("the standby is current", isCurrent, workMsMax);
}

/** Runs `work` between the start of the standby and its stop. `prepare` is not measured. */
async function measure(etcds, standby, seconds, work, prepare = () => {}) {
  const before = await putBeside(etcds, Bun.sleep(1000 * seconds));
  standby.restart(0);
  await prepare();
  const during = await putBeside(etcds, work(standby));
  const peak = megabytesOf(standby.servers[0].pid, "VmHWM");
  await standby.stop(0);
  return [before.ratio, during.ratio, during.seconds, peak, before.megabytes, during.megabytes];
}

async function measureRound(seconds, note) {
  await using etcd = await RealEtcd.start();
  await using other = await RealEtcd.start();
  const [client, etcds] = [etcd.client(), [etcd, other]];
  await fill(client, 60_000, 4096);
  await using standby = new EtcdStandby(etcd, { timings: {} });
  note("seeds from 60,000 writes of 4 KB", await measure(etcds, standby, seconds, awaitCurrent));
  for (const [count, bytes, size] of [
    [60_000, 4096, "4 KB"],
    [400, 1_000_000, "1 MB"],
  ]) {
    await fill(client, count, bytes);
    const figures = await measure(etcds, standby, seconds, awaitCurrent);
    note(`catches up with ${count.toLocaleString("en")} writes of ${size}`, figures);
  }
  await client.call("Put", { key: "k".repeat(70_000) });
  await fill(client, 10_000, 4096);
  const halt = () => standby.awaitTrouble("halted");
  note("has halted", await measure(etcds, standby, seconds, () => Bun.sleep(10_000 * seconds), halt));
}

export async function measureCost(rounds, seconds) {
  const results = new Map();
  for (let round = 0; round < rounds; round++)
    await measureRound(seconds, (what, figures) =>
      results.set(what, [...(results.get(what) ?? []), figures]),
    );
  printTable(
    [
      "the standby",
      "etcd's relative rate before",
      "meanwhile",
      "s",
      "standby's peak MB",
      "etcd's MB before",
      "etcd's peak MB",
    ],
    Array.from(results, ([what, all]) => [
      what,
      ...all[0].map((_, at) => withSpread(all.map((each) => each[at]))),
    ]),
  );
}
