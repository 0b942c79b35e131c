/** A standby follows etcd, forwards to it, and is promoted, while programs use both. One world in four has no faults. */
import { defaultEtcd } from "../../../../../src/config/etcd-settings.ts";
import { Prng } from "../../../../../src/env/prng.ts";
import { EtcdSource } from "../../../../../src/etcd/source/etcd-source.ts";
import { assert } from "../../../../../src/lib/assert.ts";
import { emptyBytes } from "../../../../../src/lib/bytes.ts";
import { openEtcdPort } from "../../../../../src/server/assembly/etcd-port.ts";
import { KVServer } from "../../../../../src/server/kv-server.ts";
import { Faults } from "../faults.ts";
import type { Site } from "../site.ts";
import { Sites } from "../sites.ts";
import { EtcdModel } from "./etcd-model.ts";
import { EtcdPrograms } from "./etcd-programs.ts";
import { simGrpc } from "./sim-grpc.ts";

/** Resolves with what has happened in the world, or rejects with its failure. */
export async function runForwardingWorld(seed: number): Promise<Record<string, number>> {
  const prng = new Prng(seed ^ 0xe7cd);
  const world = new Sites(seed);
  const etcd = new EtcdModel(world);
  const standby = addStandby(world, etcd, prng.pick([1, 3, 3]));
  await world.run(async () => {
    const [faults, programs] = [new Faults(world, [etcd]), new EtcdPrograms(world, etcd)];
    faults.isOn = prng.chance(3, 4);
    etcd.delayMsMax = prng.pick(faults.isOn ? [1, 20, 400] : [1, 20]);
    etcd.start();
    programs.startAtEtcd();
    world.beside(faults.run());
    await world.sleep(prng.int(0, 1500));
    faults.duringSeed(standby.machines[0]);
    standby.start();
    await world.until("a seed ends", () => standby.isWhole, 30_000).catch(() => {});
    programs.isCalm = !faults.isOn;
    programs.startAtStandby();
    for (let rounds = prng.int(1, 3); rounds > 0; rounds--) {
      await world.sleep(prng.int(0, 3000));
      if (standby.record?.role === "primary") break;
      // Kubernetes compacts what is minutes old, which a standby has.
      if (prng.chance(1, 3)) etcd.Compact({ revision: Math.min(...standby.machines.map(revisionOf)) });
      await Promise.all([world.promote(standby), rounds > 1 && world.abortSoon(standby)]);
    }
    await faults.end();
    await finish(world, etcd, standby);
    await world.sleep(prng.int(0, 4000));
    programs.usesEtcd = false;
    await programs.end();
    etcd.crash();
    await detach(world, standby, programs);
  });
  return world.counts;
}

const revisionOf = ({ member }) => member?.status.revision ?? 0;

export function addStandby(world: Sites, { address }: EtcdModel, size: number): Site {
  const standby = {
    of: `http://${address.host}:${address.port}`,
    kind: "etcd",
    servers: [address],
    forward: true,
  };
  const site = world.add("k", size, { standby });
  site.startServer = (config, options, { name }) => {
    const env = { ...options.env, grpc: simGrpc(options.env) };
    const openSource = (...given) => new EtcdSource(...given, config.dataDir);
    const etcd = { ...defaultEtcd, listen: [{ ...address, host: name }] };
    const server = KVServer.start({ ...config, etcd }, { ...options, env, openSource });
    openEtcdPort(server, { ...config, etcd }, options.log, env);
    return server;
  };
  return site;
}

/** Without faults, an abort gives etcd its writes back, the copy is equal, and the promotion works. */
async function finish(world: Sites, etcd: EtcdModel, standby: Site): Promise<void> {
  await world.until("the standby runs", () => standby.isWhole, 60_000);
  const isFree = async () => {
    if (standby.record.role === "following") await world.ask(standby, { type: "abort" });
    return standby.record.role === "primary" || etcd.fences.size === 0;
  };
  await world.until("an abort lifts the fence", isFree);
  const isPrimary = async () => {
    if (standby.record.role === "primary") return true;
    const compared = await world.ask(standby, { type: "compare", revision: 0, start: emptyBytes });
    assert(!compared.differingCount, "verify finds no difference");
    await world.promote(standby);
  };
  await world.until("the promotion ends", isPrimary, 60_000);
  assert(etcd.fences.size > 0, "etcd stays fenced");
}

async function detach(world: Sites, standby: Site, programs: EtcdPrograms): Promise<void> {
  await world.until(
    "detach works",
    async () => !((await world.ask(standby, { type: "detach", isForced: false })) instanceof Error),
  );
  await world.until("the lock is free again", () => programs.holdLock(() => standby.machines[0]), 15_000);
}
