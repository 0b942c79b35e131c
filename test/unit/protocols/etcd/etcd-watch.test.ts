import { expect, test } from "bun:test";
import { EtcdWatch } from "../../../../src/protocols/etcd/watch/etcd-watch.ts";

test("a watch gets no progress while its member is behind its start", () => {
  const db = { appliedRevision: 0 };
  const stream = { call: { db, source: { memory: { reserve() {} } } }, began() {} };
  const watch = new EtcdWatch(stream, 1n, {}, 107);
  watch.page({ events: [], upTo: 106 });
  const isSyncedAt = (revision) => {
    db.appliedRevision = revision;
    return watch.isSynced;
  };
  expect([40, 105, 106, 107].map(isSyncedAt)).toEqual([false, false, true, false]);
});
