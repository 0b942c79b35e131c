import { expect, test } from "bun:test";
import { allKeys, isPermitted, type Request } from "../../../src/kv/users/permissions.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { commandFacts } from "../../../src/wire/command-facts.ts";
import { leaseKeysRead, leasesRead } from "../../../src/wire/lease/lease-read.ts";
import { queryOf } from "../../../src/wire/query.ts";
import type { RangeRead } from "../../../src/wire/range-read.ts";
import type { Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { prefix, put, transactionOf } from "./users-stage.ts";

// Generates the table in the manual: it notes what `isPermitted` asks about an example of each request. There must be
// an example for every request and operation. `UPDATE=1 bun test test/cluster/access/permission-table` rewrites the table.

const [key, range, lease] = [toUtf8("k"), prefix("k"), "0000000000000001"];
const run = (parts: Partial<Transaction> | TxnOperation[]) => ({ transaction: transactionOf(parts) });
const page = (reads: RangeRead["reads"], keys: RangeRead["keys"]) => ({
  range: { ...leasesRead(), reads, keys },
});

const operations: Record<TxnOperation["type"], Record<string, TxnOperation>> = {
  get: { get: { type: "get", key } },
  range: { "read a range": { type: "range", range, reads: "count", limit: 0 } },
  query: { "read a range over etcd's API": { type: "query", query: queryOf(range, {}) } },
  put: {
    "put, or change a time to live": put("k"),
    "put, with the previous value": put("k", { returnsPrevious: true }),
    "put with a lease": put("k", { lease }),
  },
  delete: {
    delete: { type: "delete", key, returnsPrevious: false },
    "delete, with the previous value": { type: "delete", key, returnsPrevious: true },
  },
  "delete-range": {
    "delete a range": { type: "delete-range", range, returnsPrevious: false },
    "delete a range, with the previous values": { type: "delete-range", range, returnsPrevious: true },
  },
  clear: {
    "delete a range over etcd's API": { type: "clear", range, returnsPrevious: false },
    "delete a range over etcd's API, with the previous values": {
      type: "clear",
      range,
      returnsPrevious: true,
    },
  },
  add: { increment: { type: "add", key, by: 1n } },
  grant: { "grant a lease": { type: "grant", lease, ttlMs: 1000 } },
  revoke: { "revoke a lease": { type: "revoke", lease } },
  transaction: { "put in a nested transaction": { type: "transaction", ...run([put("k")]) } },
};

/** For each type of request: its description, or the descriptions and arguments of its examples. */
const requests: Record<Request["type"], string | Record<string, object>> = {
  key: { get: { key } },
  put: { put: { key } },
  delete: { delete: { key } },
  page: {
    "list records": page("records", range),
    "list keys": page("keys", range),
    count: page("count", range),
    "get many keys, for each of them": page("records", [key]),
    history: page("versions", [key]),
    "list changes": page("changes", range),
    "show a lease": { range: leasesRead(lease) },
    "list the keys of a lease": { range: leaseKeysRead(lease) },
    "list all leases": { range: leasesRead() },
  },
  watch: { watch: { range } },
  transaction: {
    "compare a key": run({ comparisons: [{ subject: "count", relation: "equal", keys: key, operand: 0 }] }),
    "compare a range": run({
      comparisons: [{ subject: "count", relation: "equal", keys: range, operand: 0 }],
    }),
    ...Object.fromEntries(
      Object.values(operations)
        .flatMap(Object.entries)
        .map(([text, each]) => [text, run([each])]),
    ),
    "put in the else branch": run({ ifFalse: [put("k")] }),
  },
  renew: "renew leases",
  "renew-lease": { "each lease of a renewal": { lease } },
  login: "log in",
  "is-leader": "ask which node leads",
  "users-status": "ask whether authentication is enabled, and see the own roles",
  join: "join as a server, which the cluster key or peer TLS restricts",
  status: "status of a node",
  "revision-before": "ask for the revision of some time ago",
  usage: "measure the space of the keys that the user may read",
  members: "list the members",
  index: "ask for a read index",
  "large-request": "make a node collect over 64 KiB of one request",
  "change-members": "add, promote, replace or remove a member",
  "transfer-leader": "transfer the leadership",
  scrub: "start a check of all files",
  "finalize-upgrade": "finalize an upgrade",
  activity: "see the busiest keys and clients",
  snapshot: "save a backup, or feed a standby",
  "request-backup": "begin an automatic backup",
  standby: "verify, promote or detach a standby; fence its source",
  compact: "compact the history",
  purge: "purge old values from the files, and follow that",
  "list-users": "list all users and roles",
  "hash-password": "hash a new password",
  "revoke-tokens": "revoke all tokens of a secure cluster",
  "change-own-password": "change one's own password, by giving the present one",
  users: {
    "change users, passwords or roles; enable or disable authentication": { change: { type: "enable" } },
    "reset the users": { change: { type: "reset" } },
    "add a key that signs tokens": { change: { type: "add-signing-key" } },
  },
  test: "rehearse an upgrade, only in tests",
  clock: "set the cluster's clock",
  boots: "record the start of a member",
  level: "raise the level",
  expire: "remove expired keys and leases",
  sweep: "tidy the index of expiry times",
  backups: "record the automatic backups",
  role: "change the cluster's role",
  follow: "apply the changes of a source",
};

function needsOf(request: Request): string {
  const needs = new Set<string>();
  const note = (text: string) => needs.add(text).has(text);
  isPermitted(request, {
    is: (rank) => note({ user: "a login", admin: "the role `admin`", server: "only servers do this" }[rank]),
    mayUse: (use, keys) =>
      note(`${use} ${keys === allKeys ? "all keys" : keys === range ? "the whole range" : "the key"}`),
    mayUseLease: (use) => note(`${use} all keys of the lease`),
  });
  if (needs.size > 1) needs.delete("a login");
  return [...needs].join(", ") || "no login";
}

test("each command has an example", () => {
  expect(Object.keys(commandFacts).filter((type) => !(type in requests))).toEqual([]);
});

test("lesson: one function has a rule for every request, and the documentation shows these rules", async () => {
  const rows = Object.entries(requests).flatMap(([type, examples]) =>
    Object.entries(typeof examples === "string" ? { [examples]: {} } : examples).map(
      ([text, fields]) => `| \`${type}\` | ${text} | ${needsOf({ type, ...fields } as Request)} |\n`,
    ),
  );
  const table = `| type | request | needs |\n| --- | --- | --- |\n${rows.join("")}`;
  const pattern = /^\| type \| request .*\n(\|.*\n)*/m;
  const path = "docs/reference/permissions.md";
  if (process.env["UPDATE"] === "1")
    await Bun.write(
      path,
      (await Bun.file(path).text()).replace(pattern, () => table),
    );
  expect(pattern.exec(await Bun.file(path).text())?.[0]).toBe(table);
});
