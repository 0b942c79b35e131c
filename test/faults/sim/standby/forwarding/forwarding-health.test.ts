// Goal: a member that forwards hides the alarms of its own promotion, repeats no write, and knows when it cannot serve.

import { expect, spyOn, test } from "bun:test";
import { toUtf8 } from "../../../../../src/lib/bytes.ts";
import { alarmAction, corruptAlarm } from "../../../../../src/standby/etcd/alarm-list.ts";
import { EtcdFence } from "../../../../../src/standby/etcd/etcd-fence.ts";
import { Sites } from "../sites.ts";
import { EtcdModel } from "./etcd-model.ts";
import { EtcdPrograms } from "./etcd-programs.ts";
import { addStandby } from "./forwarding-world.ts";
import { MemberChecks } from "./member-checks.ts";

const key = toUtf8("k");

/** Runs `story` with a standby that has been seeded from etcd 3.5. */
async function withStandby(size, story, clusterMinor = 5) {
  const world = new Sites(1);
  const etcd = new EtcdModel(world);
  etcd.runVersion(5);
  etcd.clusterMinor = clusterMinor;
  const standby = addStandby(world, etcd, size);
  await world.run(async () => {
    etcd.start();
    standby.start();
    await world.until("the seed ends", () => standby.isWhole);
    const [programs, members] = [new EtcdPrograms(world, etcd), new MemberChecks(world, etcd, standby)];
    const call = (method, request = {}) => programs.call(standby.machines[0], method, request);
    await story({ world, etcd, standby, members, call });
  });
}

/** Begins a promotion whose fence stops after its alarm NOSPACE. Resolves with a function that raises CORRUPT. */
async function fenceHalfway({ world, etcd, standby }) {
  let held;
  etcd.Alarm = (request) => {
    if (request.action !== alarmAction.activate || request.alarm !== corruptAlarm)
      return EtcdModel.prototype.Alarm.call(etcd, request);
    held = request;
  };
  world.beside(world.promote(standby));
  await world.until("the fence has begun", () => held);
  expect([etcd.alarms.noSpace.size, etcd.fences.size]).toEqual([1, 0]);
  return () => EtcdModel.prototype.Alarm.call(etcd, held);
}

test.each(["goes on", "is aborted"])("a write waits at the alarm NOSPACE of a promotion that %s", (outcome) =>
  withStandby(3, async (scene) => {
    const { world, etcd, standby, call } = scene;
    const goOn = await fenceHalfway(scene);
    await world.sleep(1500);
    expect((await call("Alarm")).alarms).toEqual([]);
    expect((await call("Status")).errors).toEqual([]);
    const write = call("Put", { key });
    expect(await Promise.race([write, world.sleep(100).then(() => "waits")])).toBe("waits");
    if (outcome === "goes on") goOn();
    else await world.ask(standby, { type: "abort" });
    expect(await write).toBeDefined();
    expect((await call("Range", { key })).kvs[0].version).toBe(1n);
    expect(etcd.revision).toBe(outcome === "goes on" ? 1 : 2);
  }),
);

test("a write that etcd has applied beyond its quota is not repeated, also after an aborted promotion", () =>
  withStandby(1, async (scene) => {
    const { world, etcd, standby, call } = scene;
    await fenceHalfway(scene);
    await world.ask(standby, { type: "abort" });
    expect(etcd.alarms.list).toEqual([]);
    etcd.isFull = true;
    const write = call("Put", { key });
    await world.sleep(200);
    etcd.isFull = false;
    const [alarm] = (await call("Alarm")).alarms;
    etcd.Alarm({ action: alarmAction.deactivate, ...alarm });
    expect(await write).toBeUndefined();
    expect((await call("Range", { key })).kvs[0].version).toBe(1n);
  }));

test("every member begins to forward when the version of etcd's cluster rises to 3.5", () =>
  withStandby(
    3,
    async ({ etcd, standby, members, call }) => {
      await members.awaitRefusal(standby.machines);
      etcd.clusterMinor = 5;
      await members.awaitService(standby.machines);
      expect(await call("Put", { key })).toBeDefined();
    },
    4,
  ));

test("a member that reaches etcd but gets none of its changes ends its watches", () =>
  withStandby(3, async ({ standby, members, call }) => {
    const [lonely, ...others] = standby.machines;
    await members.awaitService(standby.machines);
    for (const machine of others) machine.crash();
    await members.awaitRefusal([lonely]);
    standby.start();
    await members.awaitService(standby.machines);
    expect(await call("Put", { key })).toBeDefined();
  }));

test("a write at a follower that has applied the promotion before its leader succeeds", () =>
  withStandby(3, async (scene) => {
    const { world, etcd, standby } = scene;
    const goOn = await fenceHalfway(scene);
    const { leader } = standby;
    const follower = standby.machines.find((machine) => machine !== leader);
    Object.assign(leader.weather, { writeMsMin: 200, writeMsMax: 200 });
    goOn();
    const roleAt = ({ member }) => member.standby.record.role;
    await world.until("the follower has applied the promotion", () => roleAt(follower) === "primary");
    const write = new EtcdPrograms(world, etcd).call(follower, "Put", { key });
    await world.sleep(20);
    expect([standby.leader.name, roleAt(leader)]).toEqual([leader.name, "following"]);
    expect(await write).toBeDefined();
  }));

test("a promotion that is aborted while it reads etcd's alarms raises no fence", () =>
  withStandby(1, async ({ world, etcd, standby }) => {
    let activations = 0;
    etcd.Alarm = (request) => {
      activations += Number(request.action === alarmAction.activate);
      return EtcdModel.prototype.Alarm.call(etcd, request);
    };
    using raise = spyOn(EtcdFence.prototype, "raise");
    world.net.clog(etcd.name, standby.machines[0].name, 100);
    world.beside(world.promote(standby));
    await world.until("the fence has begun", () => raise.mock.calls.length > 0);
    expect((await world.ask(standby, { type: "abort" })).wasPromoting).toBe(true);
    await world.sleep(3000);
    expect(activations).toBe(0);
  }));
