// Compiled by strict TypeScript against the packed package, and then run on each runtime: transactions as functions.
import assert from "node:assert/strict";
import {
  type ActiveTransaction,
  decodeKey,
  type KeySpace,
  makeKVClientFromEnv,
  type NewTransaction,
} from "kvraft-client";
import { z } from "zod";

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;

const clients = [1, 2, 3, 4].map(() => makeKVClientFromEnv({ timeoutMs: 60_000 }));
const prefix = `bank-${Math.random()}/`;
const Account = z.object({ balance: z.number(), isOpen: z.boolean().default(true) });

/** A mock that knows only the builder. */
export const mockOf = (builder: NewTransaction): Pick<KeySpace, "transaction"> => ({
  transaction: () => builder,
});

async function transfer(bank: KeySpace): Promise<void> {
  const accounts = bank.collection("accounts/", Account);
  const balance = await bank.transact(async (tx) => {
    const view = tx.collection(accounts);
    const [from, to] = await Promise.all([view.get("ada"), view.get("bob")]);
    true satisfies Same<typeof from, { balance: number; isOpen: boolean } | undefined>;
    // @ts-expect-error: the value has another schema.
    assert.throws(() => view.put("eve", { balance: "1" }), { code: "NotValid" });
    // @ts-expect-error: a transaction has its own revision.
    await assert.rejects(tx.get("a", { revision: 1 }), TypeError);
    view.put("ada", { balance: (from?.balance ?? 0) - 1 }, { replace: true });
    await view.modify("bob", (stored) => ({ ...stored, balance: (stored?.balance ?? 0) + 1 }));
    await record(tx);
    return to?.balance ?? 0;
  });
  true satisfies Same<typeof balance, number>;
}

async function record(tx: ActiveTransaction): Promise<void> {
  tx.put(`log/${await tx.count({ prefix: "log/" })}`, "", { ttlMs: 600_000 });
}

const banks = clients.map((client) => client.namespace(prefix));
await Promise.all(banks.flatMap((bank) => Array.from({ length: 8 }, () => transfer(bank))));
const [jobs, quota] = [banks[0]!.collection(["jobs"], Account), banks[0]!.collection(["quota"], z.number())];
await banks[0]!.transact(async (tx) => {
  tx.collection(quota).increment(["ada"], 1, { max: 1, ttlMs: 600_000 });
  tx.collection(jobs).put(["due", new Date(0), 7], { balance: 0 });
  for await (const { key } of tx.collection(jobs).scan({ prefix: ["due"] })) {
    const [, due, id] = decodeKey<[string, Date, number]>(key);
    assert.ok(await tx.collection(jobs).rename(key, ["running", due.getTime() + id]));
  }
});
assert.deepEqual([await quota.increment(["ada"]), (await jobs.get(["running", 7]))?.balance], [2n, 0]);
// @ts-expect-error: a number could mean ttlMsIfNew or renewTtlMs.
const ambiguous = quota.modify("ada", () => 1, { ttlMs: 1000 });
await assert.rejects(ambiguous, TypeError);
const accounts = banks[0]!.collection("accounts/", Account);
const entries = await banks[0]!.transact((tx) => tx.collection(accounts).scan({ reverse: true }).toArray());
console.log(
  ...entries.map(({ key, value }) => `${key} ${value.balance}`),
  `${await banks[0]!.count({ prefix: "log/" })}`,
);
await Promise.all(clients.map((client) => client.close()));
