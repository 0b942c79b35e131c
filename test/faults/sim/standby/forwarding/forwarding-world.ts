/**
 * A standby follows etcd, forwards to it, and is promoted, while programs use both. The seed chooses one of the `stories`. One
 * world in four has no faults.
 */
import { defaultEtcd } from "../../../../../src/config/defaults.ts";
import { Prng } from "../../../../../src/env/prng.ts";
import { unknownTtlMs } from "../../../../../src/kv/lease/lease-rows.ts";
import { assert } from "../../../../../src/lib/assert.ts";
import { emptyBytes } from "../../../../../src/lib/bytes.ts";
import { openEtcdPort } from "../../../../../src/server/assembly/etcd-port.ts";
import { KVServer } from "../../../../../src/server/kv-server.ts";
import { alarmAction, spaceAlarm } from "../../../../../src/standby/etcd/alarm-list.ts";
import { EtcdSource } from "../../../../../src/standby/etcd/etcd-source.ts";
import { Faults } from "../faults.ts";
import type { Site } from "../site.ts";
import { Sites } from "../sites.ts";
import { etcdPasswords } from "./etcd-accounts.ts";
import { etcdMemberId } from "./etcd-alarms.ts";
import { EtcdModel } from "./etcd-model.ts";
import { EtcdPrograms, ttlMs } from "./etcd-programs.ts";
import { MemberChecks } from "./member-checks.ts";
import { simGrpc } from "./sim-grpc.ts";
import { awaitSplitBrain, partition, type Scene, type Story, stories } from "./stories.ts";

/** Resolves with what has happened in the world, or rejects with its failure. */
export async function runForwardingWorld(seed: number): Promise<Record<string, number>> {
  const prng = new Prng(seed ^ 0xe7cd);
  const world = new Sites(seed);
  const etcd = new EtcdModel(world);
  const [name, story] = Object.entries(stories)[seed % Object.keys(stories).length];
  etcd.runVersion(story.hasOneGuard ? 5 : prng.pick([5, 6]));
  // A standby of a large etcd catches up from a snapshot.
  if (world.prng.chance(1, 2)) etcd.sizes = { dbSize: 0, dbSizeInUse: 2 ** 30 };
  const standby = addStandby(world, etcd, prng.pick([1, 3, 3]));
  await world.run(async () => {
    world.count(`story of ${name}`);
    const [faults, programs] = [new Faults(world, [etcd]), new EtcdPrograms(world, etcd)];
    faults.isOn = prng.chance(3, 4) && !story.isCalm;
    etcd.delayMsMax = prng.pick(faults.isOn ? [1, 20, 400] : [1, 20]);
    etcd.start();
    story.prepare?.(world, etcd);
    programs.startAtEtcd();
    world.beside(faults.run());
    await world.sleep(prng.int(0, 1500));
    faults.duringSeed(standby.machines[0]);
    standby.start();
    await world.until("a seed ends", () => standby.isWhole, 30_000).catch(() => {});
    const scene = { world, etcd, standby, programs, members: new MemberChecks(world, etcd, standby) };
    programs.isCalm = !faults.isOn && !story.hasErrors;
    programs.startAtStandby();
    await story.begin?.(scene);
    await withFaults(scene, story, faults, () =>
      story.beforePromotion === undefined ? promoteAndAbort(scene) : world.sleep(prng.int(0, 2000)),
    );
    await world.until("the standby runs", () => standby.isWhole, 60_000);
    await story.beforePromotion?.(scene);
    const isPlanned = etcd.process !== undefined && (await switchOver(scene));
    if (!isPlanned) await failOver(scene);
    await (story.afterPromotion?.(scene) ?? world.sleep(prng.int(0, 4000)));
    programs.usesEtcd = false;
    await programs.end();
    if (isPlanned) {
      await world.until("a primary beside a fenced etcd is healthy", () => !standby.record.trouble);
      await story.beforeDetach?.(scene);
      etcd.crash();
      await detach(scene);
    }
    // etcd may have been lost before it has told the time to live of the holder's lease.
    const isFree = async () => (await programs.holdLock(() => standby.machines[0])) || world.sleep(300);
    await world.until("the lock is free again", isFree, 15_000 + (isPlanned ? 0 : unknownTtlMs));
  });
  return world.counts;
}

/** Runs `work` beside the story's own events and short partitions, and then ends all faults. */
async function withFaults(scene: Scene, story: Story, faults: Faults, work: () => Promise<void>) {
  const { world, standby } = scene;
  let isOver = false;
  const repeat = async (step: () => Promise<void>) => {
    while (!isOver) await step();
  };
  const cutOne = async () => {
    await world.sleep(world.prng.int(0, 2000));
    using _ = partition(scene, [standby.leader ?? standby.machines[0]]);
    await world.sleep(world.prng.pick([100, 1000, 5000]));
  };
  const loops = [
    ...(story.beside ? [repeat(() => story.beside(scene))] : []),
    ...(faults.isOn && world.prng.chance(1, 4) ? [repeat(cutOne)] : []),
  ];
  for (const loop of loops) world.beside(loop);
  await work();
  isOver = true;
  await Promise.all([faults.end(), ...loops]);
}

async function promoteAndAbort({ world, etcd, standby }: Scene): Promise<void> {
  const { prng } = world;
  for (let rounds = prng.int(1, 3); rounds > 0; rounds--) {
    await world.sleep(prng.int(0, 3000));
    if (standby.record?.role === "primary") break;
    // Kubernetes compacts what is minutes old, which a standby has.
    if (prng.chance(1, 3)) etcd.Compact({ revision: Math.min(...standby.machines.map(revisionOf)) });
    await Promise.all([world.promote(standby), rounds > 1 && world.abortSoon(standby)]);
  }
}

const revisionOf = ({ member }) => member?.status.revision ?? 0;

export function addStandby(world: Sites, { address }: EtcdModel, size: number, forward = true): Site {
  const standby = {
    of: `http://${address.host}:${address.port}`,
    kind: "etcd",
    servers: [address],
    forward,
  };
  const site = world.add("k", size, { standby });
  site.startServer = (config, options, { name }) => {
    const env = { ...options.env, grpc: simGrpc(options.env), passwords: etcdPasswords(options.env.clock) };
    const openSource = (...given) => new EtcdSource(...given, config.dataDir);
    const etcd = { ...defaultEtcd, listen: [{ ...address, host: name }] };
    const server = KVServer.start({ ...config, etcd }, { ...options, env, openSource });
    openEtcdPort(server, { ...config, etcd }, options.log, env);
    return server;
  };
  return site;
}

/**
 * Without faults, an abort gives etcd its writes back, the copy is equal, and the promotion works. Resolves with false if a
 * compaction has overtaken the standby.
 */
async function switchOver({ world, etcd, standby }: Scene): Promise<boolean> {
  const isFree = async () => {
    if (standby.record.role === "following") await world.ask(standby, { type: "abort" });
    return standby.record.role === "primary" || etcd.alarms.list.length === 0;
  };
  await world.until("an abort lifts the fence", isFree);
  const hasEnded = async () => {
    if (standby.record.role === "primary" || standby.record.trouble?.kind === "diverged") return true;
    const compared = await world.ask(standby, { type: "compare", revision: 0, start: emptyBytes });
    assert(!compared.differingCount, "verify finds no difference");
    await world.promote(standby);
  };
  await world.until("the promotion ends", hasEnded, 60_000);
  if (standby.record.role !== "primary") return false;
  assert(etcd.alarms.isFenced, "etcd stays fenced");
  // A forgotten client's put that exceeds the quota raises the alarm before any guard sees it.
  if (world.prng.chance(1, 2))
    etcd.Alarm({ action: alarmAction.activate, memberID: etcdMemberId, alarm: spaceAlarm });
  return true;
}

/** The operator forces the promotion, perhaps without stopping etcd first. */
async function failOver(scene: Scene): Promise<void> {
  const { world, etcd, standby, programs, members } = scene;
  const hasDiverged = etcd.process !== undefined;
  if (hasDiverged) {
    const revision = Math.max(...standby.machines.map(revisionOf));
    assert(
      etcd.compacted > revision,
      `a standby halts only if it lacks history: ${standby.record.trouble.text}`,
    );
    await members.awaitRefusal(standby.machines);
  }
  // A forced promotion may lose writes, and with them the key of a lock.
  programs.usesEtcd = false;
  await programs.end();
  await world.sleep(ttlMs);
  if (hasDiverged && world.prng.chance(1, 2)) etcd.crash();
  const isPrimary = () => standby.record.role === "primary";
  const force = async () => {
    while (!isPrimary()) await world.promote(standby, true);
  };
  world.beside(force());
  await world.until("a forced promotion ends", isPrimary);
  if (etcd.process === undefined) return;
  await awaitSplitBrain(scene);
  etcd.crash();
}

function detach({ world, standby }: Scene): Promise<void> {
  return world.until(
    "detach works",
    async () => !((await world.ask(standby, { type: "detach", isForced: false })) instanceof Error),
  );
}
