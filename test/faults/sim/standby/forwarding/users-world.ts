/** etcd has authentication enabled, and revokes one reader's right after the other. No right may outlive its revocation. */
import { Prng } from "../../../../../src/env/prng.ts";
import { assert } from "../../../../../src/lib/assert.ts";
import { toUtf8 } from "../../../../../src/lib/bytes.ts";
import { Faults } from "../faults.ts";
import type { Site } from "../site.ts";
import { expected, Sites } from "../sites.ts";
import { EtcdModel } from "./etcd-model.ts";
import { addStandby } from "./forwarding-world.ts";
import { passes } from "./member-checks.ts";

const readerCount = 6;
const nameOf = (reader: number): string => `reader${reader}`;

export async function runUsersWorld(seed: number): Promise<Record<string, number>> {
  const prng = new Prng(seed ^ 0x05e5);
  const world = new Sites(seed);
  const etcd = new EtcdModel(world);
  etcd.runVersion(prng.pick([5, 6]));
  const forward = prng.chance(1, 2);
  const standby = addStandby(world, etcd, prng.pick([1, 3]), forward);
  // The secret is the number of the last reader who has lost the right.
  const setSecret = (revoked: number) =>
    etcd.apply("Put", { key: toUtf8("secret"), value: toUtf8(`${revoked}`), lease: 0n });
  await world.run(async () => {
    const faults = new Faults(world, [etcd]);
    faults.isOn = prng.chance(3, 4);
    etcd.delayMsMax = prng.pick([1, 20, 400]);
    etcd.start();
    etcd.changeUsers((accounts) => {
      accounts.roles.add("readers");
      accounts.users.set("root", ["root"]);
      for (let reader = 1; reader <= readerCount; reader++) accounts.users.set(nameOf(reader), ["readers"]);
      accounts.isEnabled = true;
    });
    setSecret(0);
    standby.start();
    await world.until("a seed ends", () => standby.isWhole, 30_000);
    world.beside(faults.run());
    const readers = [];
    for (let reader = 1; reader < readerCount; reader++) {
      readers.push(readUntilRefused(standby, reader));
      world.beside(readers.at(-1));
      await world.sleep(prng.int(200, 1500));
      await world.until("etcd runs", () => etcd.process);
      etcd.changeUsers(({ users }) =>
        prng.chance(1, 2) ? users.delete(nameOf(reader)) : users.set(nameOf(reader), []),
      );
      setSecret(reader);
    }
    await faults.end();
    await Promise.all(readers);
    const client = standby.client({ user: nameOf(readerCount) });
    const hasLast = async () => (await client.get("secret").catch(expected)) === `${readerCount - 1}`;
    await world.until("the last reader keeps its right", hasLast);
    const isAsWanted = (machine) => passes(machine, "ready") !== forward;
    await world.until("a member is ready unless it should forward", () => standby.machines.every(isAsWanted));
  });
  return world.counts;
}

async function readUntilRefused(standby: Site, reader: number): Promise<void> {
  const { world } = standby;
  const client = standby.client({ user: nameOf(reader), timeoutMs: 500 });
  for (const untilMs = world.nowMs + 120_000; ; await world.sleep(world.prng.int(10, 60))) {
    assert(world.nowMs < untilMs, "a revocation reaches the standby");
    const found = await client.getStale("secret").catch(expected);
    if (["ErrPermission", "ErrUnauthenticated"].includes(found?.code)) break;
    if (found instanceof Error) continue;
    assert(
      Number(found.value?.valueText ?? 0) < reader,
      `no right outlives its revocation: ${nameOf(reader)} reads a new secret`,
    );
  }
  world.count("revoked readers");
  void client.close();
}
