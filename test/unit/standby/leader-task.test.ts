// Goal: the work of a standby ends with its scope, and no read passes unless the standby has the source's state.
import { expect, test } from "bun:test";
import { ServiceError } from "../../../src/api/service-error.ts";
import { Scope } from "../../../src/env/tasks/scope.ts";
import { EtcdGuard } from "../../../src/standby/etcd-guard.ts";
import { LeaderTask } from "../../../src/standby/leader-task.ts";
import { SourceBarrier } from "../../../src/standby/source-barrier.ts";
import { SourceSide } from "../../../src/standby/source-side.ts";
import { decodeCommand } from "../../../src/wire/command.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

function newHost() {
  const [clock, proposed] = [new ManualClock(), []];
  const replica = {
    machine: { role: { epoch: 1 } },
    identity: { clusterId: "c" },
    driver: { applied: { index: 1 } },
  };
  const host = {
    scope: new Scope(clock),
    env: { clock },
    replica,
    propose: async (command) => proposed.push(command),
  };
  const pass = async (ms) => {
    for (let passed = 0; passed <= ms; passed++) {
      for (let turn = 0; turn < 12; turn++) await undefined;
      if (passed < ms) clock.run(1);
    }
  };
  return { host, clock, proposed, pass };
}

class ScriptedDuty extends LeaderTask {
  constructor(host, step) {
    super(host, { reached() {} });
    this.step = () => step(this);
  }
}

test("a step that is under way when the leadership ends proposes nothing more", async () => {
  const { host, proposed, pass } = newHost();
  const task = new ScriptedDuty(host, async (own) => {
    await own.host.propose("as the leader");
    await host.scope.sleep(10);
    await own.host.propose("too late");
    return 1;
  });
  task.start();
  await pass(5);
  task.scope.close();
  await pass(100);
  expect(proposed).toEqual(["as the leader"]);
});

test("the pauses after failures double, and begin anew after a success", async () => {
  const { host, clock, pass } = newHost();
  const stepsMs = [];
  new ScriptedDuty(host, async (own) => {
    if (stepsMs.push(clock.monotonicMs()) === 4) own.succeeded();
    throw new ServiceError("ErrBusy", "busy");
  }).start();
  await pass(170);
  expect(stepsMs).toEqual([0, 20, 60, 140, 160]);
});

test("a read passes at the source's mark, and fails if the mark has fallen, is not reached, or the leader changes", async () => {
  const { host, pass } = newHost();
  let mark = 5;
  const barrier = new SourceBarrier(host.scope, async () => mark);
  const reached = barrier.wait();
  await pass(10);
  barrier.advance(5);
  expect(await reached).toBeUndefined();
  mark = 4;
  expect(await barrier.wait()).toContain("The source is behind the standby");
  mark = 7;
  const late = barrier.wait();
  barrier.advance(6);
  await pass(3_001);
  expect(await late).toContain("has not caught up");
  const pending = barrier.wait();
  await pass(1);
  host.scope.close();
  mark = 6;
  for (const problem of [await pending, await barrier.wait()]) expect(problem).toContain("has changed");
});

test("a member that has stopped serves no feed", async () => {
  const { host } = newHost();
  const side = new SourceSide(host);
  host.scope.close();
  const request = { token: 1, number: 0, standby: { clusterId: "d", address: "b:1" }, lagMs: 0 };
  await expect(side.feed(request)).rejects.toMatchObject({ status: "ErrSnapshot" });
  expect(side.standbys).toEqual([]);
});

test.each([
  ["reports an etcd without a fence", false, ["two primaries"]],
  ["reports nothing if a detach has overtaken it", true, []],
])("a probe %s", async (_, isDetached, wanted) => {
  const { host, proposed } = newHost();
  const { machine } = host.replica;
  const other = { kind: "etcd", clusterId: "00000000000000e1", address: "etcd:2379" };
  machine.role = { version: 1, role: "primary", epoch: 1, other, withdrawn: [] };
  host.config = { standby: { of: other.address } };
  host.catchUp = async () => {};
  host.propose = async (command) => {
    machine.role = decodeCommand(command).record;
    proposed.push(machine.role.trouble?.kind);
    return { payload: Uint8Array.of(1) };
  };
  const probe = Promise.withResolvers();
  const step = new EtcdGuard(host, { reached() {} }, { oldEtcd: {}, describe: () => probe.promise }).step();
  if (isDetached) machine.role = { ...machine.role, version: 2, other: undefined };
  probe.resolve({ clusterId: other.clusterId, fences: [], mark: 1 });
  await step;
  expect(proposed).toEqual(wanted);
});
