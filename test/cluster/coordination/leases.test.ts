import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { aborted, errorOf, onStage } from "./stage.ts";

test(
  "a lease renews itself through the death of the leader, and await using revokes it",
  onStage(async ({ world, client, sleep }) => {
    {
      await using lease = await client.lease({ ttlMs: 1500 });
      await client.put("a", "1", { lease });
      await sleep(400);
      world.leader!.crash();
      await sleep(3000);
      expect([lease.lost.aborted, await client.get("a")]).toEqual([false, "1"]);
    }
    expect(await client.get("a")).toBeUndefined();
  }, 3),
);

test(
  "1,500 leases with different times to live are renewed in a few requests",
  onStage(async ({ program, sleep }) => {
    const holder = await program();
    const leases = await Promise.all(
      Array.from({ length: 1500 }, (_, at) => holder.client.lease({ ttlMs: 1600 + (at % 300) })),
    );
    const bytesBefore = holder.receivedBytes;
    await sleep(2000);
    // Each lease is renewed four times, and its answer has two bytes. An answer of its own would have more than ten.
    expect(holder.receivedBytes - bytesBefore).toBeLessThan(1500 * 4 * 3);
    expect(leases.filter(({ lost }) => lost.aborted)).toEqual([]);
    expect(await Array.fromAsync(holder.client.leases.list())).toHaveLength(1500);
  }),
);

test(
  "a client counts the life of a lease from its request, and not from a late answer",
  onStage(async ({ world, client, program, sleep }) => {
    const holder = await program();
    const lease = await holder.client.lease({ ttlMs: 1000 });
    await client.put("a", "1", { lease });
    const deliver = holder.holdAnswers();
    await sleep(800);
    deliver();
    // No further renewal reaches the server.
    world.net.holdBack(7001);
    const observer = await program();
    expect(await aborted(lease.lost)).toMatchObject({ code: "LeaseLost" });
    expect(await observer.client.get("a")).toBe("1");
    await sleep(300);
    expect(await observer.client.get("a")).toBeUndefined();
  }),
);

test(
  "a lease is lost right after a long pause, before any timer has fired",
  onStage(async ({ program }) => {
    const holder = await program();
    const lease = await holder.client.lease({ ttlMs: 1000 });
    holder.pausedMs += 1000;
    expect(lease.lost.reason).toMatchObject({ code: "LeaseLost" });
  }),
);

test(
  "the reason of lost tells a revocation by others, a release and a closed client apart",
  onStage(async ({ client, program }) => {
    const { client: holder } = await program();
    const [a, b, c] = await Promise.all([1, 2, 3].map(() => holder.lease({ ttlMs: 600 })));
    await client.leases.revoke(a!);
    expect((await aborted(a!.lost)).message).toContain("revoked");
    await a!.revoke();
    await b!.revoke();
    await holder.close();
    expect([a, b, c].map((lease) => lease!.lost.reason.code)).toEqual(["LeaseLost", "Released", "Closed"]);
  }),
);

test(
  "a grant whose answer comes too late is replaced by a new one",
  onStage(async ({ program, sleep }) => {
    const holder = await program();
    void sleep(500).then(holder.holdAnswers());
    const lease = await holder.client.lease({ ttlMs: 300 });
    await sleep(500);
    expect(await Array.fromAsync(holder.client.leases.list())).toMatchObject([{ id: lease.id }]);
  }),
);

test(
  "calls on an existing and on a missing lease say what is the case",
  onStage(async ({ client }) => {
    const { leases } = client;
    const id = await leases.grant({ ttlMs: 5000, id: "00000000000000AB" });
    expect(await errorOf(leases.grant({ ttlMs: 100, id }))).toMatchObject({ code: "ErrLeaseExists" });
    await client.put("a", "1", { lease: id });
    expect(await leases.show(id)).toMatchObject({ id: "00000000000000ab", ttlMs: 5000, keys: [toUtf8("a")] });
    expect([await leases.renew(id), await leases.revoke(id)]).toEqual([5000, true]);
    expect([await leases.renew(id), await leases.revoke(id), await leases.show(id)]).toEqual([
      undefined,
      false,
      undefined,
    ]);
    expect(await errorOf(client.put("a", "1", { lease: id }))).toMatchObject({ code: "ErrNoLease" });
    expect(await client.count()).toBe(0);
  }),
);
