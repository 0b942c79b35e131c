import { expect, test } from "bun:test";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: a replica whose state differs from that of the others stops and names the place, and only that replica stops.
// Method: whole nodes. One of them gets another byte in one command, as if its memory were bad.

test("one replica of three that differs stops, leader or not, and names the entries after which it differs", async () => {
  // The loop covers each of the three nodes, so one of them is the leader.
  for (const place of [0, 1, 2]) {
    const world = new World(3, 1, { agreementEntries: 8 });
    const { applyCommand, reload } = StateMachine.prototype;
    const born: StateMachine[] = [];
    StateMachine.prototype.reload = function (this: StateMachine, index: number): void {
      if (!born.includes(this)) born.push(this);
      reload.call(this, index);
    };
    const wrong = new Set<StateMachine>();
    StateMachine.prototype.applyCommand = function (this: StateMachine, index, data) {
      if (index !== 20 || !wrong.has(this)) return applyCommand.call(this, index, data);
      const other = data.slice();
      other[other.length - 1]! ^= 1;
      return applyCommand.call(this, index, other);
    };
    try {
      world.start();
      await world.until(() => world.leader !== undefined, "a leader");
      // Hashes are believed only on connections that a node has dialled, and some of these are still to come.
      await world.run(500);
      expect(born.length).toBe(3);
      const client = world.client();
      await world.wait(client.put("a", "0"));
      wrong.add(born[place]!);
      const load = Promise.all(Array.from({ length: 60 }, (_, at) => client.put(`k${at % 5}`, `v${at}`)));
      await world.wait(load);
      await world.until(() => world.machines.some(({ failure }) => failure !== undefined), "one stops");
      await world.run(1000);
      const failed = world.machines.filter(({ failure }) => failure !== undefined);
      expect(failed.length).toBe(1);
      expect(failed[0]!.failure!.code).toBe("CORRUPTION");
      expect(failed[0]!.failure!.message).toContain("differs from that of a majority");
      expect(failed[0]!.failure!.message).toContain("from 17 to 24");
      await world.wait(client.put("b", "1"));
      expect(await world.wait(client.get("b"))).toBe("1");
      await world.wait(client.close());
      await world.stop();
    } finally {
      StateMachine.prototype.applyCommand = applyCommand;
      StateMachine.prototype.reload = reload;
    }
  }
}, 120_000);
