import { expect, test } from "bun:test";
import { errorOf } from "../coordination/stage.ts";
import { alice, withUsers } from "./client-stage.ts";

test(
  "a user with one prefix runs transactions in it, and one that touches another key changes nothing",
  withUsers(async ({ as, admin }) => {
    const client = as(alice);
    const shop = client.namespace("shop/");
    const whileHeld = await shop.lock("locks/a");
    await shop.put("token", "x", { ttlMs: 60_000 });
    const work = async (tx) => {
      tx.deleteRange({ start: "x" });
      const edges = await Promise.all(
        [false, true].map((reverse) => tx.scan({ reverse, limit: 1 }).toArray()),
      );
      tx.putJson("seen", [await tx.get("missing"), await tx.count(), edges.flat().length]);
    };
    await shop.transact(work, { whileHeld });
    expect(await shop.transact((tx) => Promise.all([tx.get("seen"), tx.get("token")]))).toEqual([
      "[null,2,2]",
      "x",
    ]);
    for (const trespass of [(tx) => tx.get("other"), (tx) => tx.count(), (tx) => tx.put("other", "")]) {
      const call = client.transact(async (tx) => {
        tx.put("shop/seen", "changed");
        await trespass(tx);
      });
      expect(await errorOf(call)).toMatchObject({ outcome: "refused", code: "ErrPermission" });
    }
    expect(await admin.get("shop/seen")).toBe("[null,2,2]");
  }),
);
