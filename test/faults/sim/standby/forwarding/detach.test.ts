// Goal: no lease of etcd runs out at the new primary while a forgotten client can renew it at etcd.

import { expect, test } from "bun:test";
import { Sites } from "../sites.ts";
import { EtcdModel } from "./etcd-model.ts";
import { addStandby } from "./forwarding-world.ts";

/** Runs `story` after a promotion, beside the fenced etcd. */
async function afterPromotion(leases, story) {
  const world = new Sites(1);
  const etcd = new EtcdModel(world);
  const standby = addStandby(world, etcd, 1);
  await world.run(async () => {
    etcd.start();
    for (const ID of leases) etcd.LeaseGrant({ ID, TTL: 600 });
    standby.start();
    await world.until("the seed ends", () => standby.isWhole);
    expect((await world.promote(standby)).role).toBe("primary");
    await story({ etcd, standby, detach: (isForced) => world.ask(standby, { type: "detach", isForced }) });
  });
}

test.each(["etcd is stopped", "it is forced"])("a detach that ends leases is refused until %s", (wayOut) =>
  afterPromotion([1n], async ({ etcd, standby, detach }) => {
    expect(await detach(false)).toMatchObject({
      code: "ErrStandby",
      message: expect.stringMatching(/etcd:2379 still answers.*two holders.*Stop etcd.*--force/),
    });
    expect(standby.record.other.kind).toBe("etcd");
    if (wayOut === "etcd is stopped") etcd.crash();
    expect(await detach(wayOut === "it is forced")).toEqual({ leases: 1, detached: true });
    expect(standby.record.other).toBeUndefined();
  }),
);

test("without leases of etcd, it may still run at the detach", () =>
  afterPromotion([], async ({ detach }) =>
    expect(await detach(false)).toEqual({ leases: 0, detached: true }),
  ));
