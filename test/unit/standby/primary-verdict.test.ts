// Goal: a primary says why it does not fence itself, and gives the remedy for that cause. two-sites.test.ts has the stories.
import { expect, test } from "bun:test";
import { judgePrimary } from "../../../src/standby/primary-verdict.ts";
import { SourceError } from "../../../src/standby/source.ts";
import { detachmentId, selfFenceId, splitBrainId } from "../../../src/wire/standby/promotion-note.ts";
import { plainPrimary } from "../../../src/wire/standby/role-record.ts";

const [ownId, otherId, thirdId] = ["00000000000000c1", "00000000000000c2", "00000000000000c3"];
const named = (clusterId, kind = "kvraft") => ({ kind, clusterId, address: "west" });
const cluster = (fields = {}, clusterId = otherId) => {
  const record = { ...plainPrimary, ...fields };
  return { clusterId, role: record.role, other: record.other, record };
};
const noteOf = (predecessor, isForced = true) => ({ isForced, predecessor });
const forced = { epoch: 2, other: named(ownId), promotion: noteOf(ownId) };
const promoted = { epoch: 1, other: named(otherId), promotion: noteOf(otherId) };
const detached = { withdrawn: [detachmentId(0)] };
const etcd = { clusterId: otherId, role: "primary" };
const [silence, refusal] = [new SourceError("unreachable", "Silent"), new SourceError("halted", "Refused")];
const splitBrain = { kind: "two primaries", text: "Split brain" };

function verdictOf(record, found, more = {}) {
  const view = { clusterId: ownId, settings: { of: "west" }, isStarting: false, ...more };
  return judgePrimary({ ...view, record: { ...plainPrimary, ...record }, found });
}

const fenceOf = (record, found) => verdictOf(record, found, { isStarting: true }).fields.attempt;

test("a starting primary yields only to a primary that has replaced it by force", () => {
  expect(verdictOf({}, cluster(forced), { isStarting: true })).toEqual({
    fields: { role: "fenced", other: named(otherId), attempt: selfFenceId(otherId, 2) },
  });
  for (const fields of [{ attempt: "00000000000000a1" }, { role: "fenced" }, { other: named(thirdId) }])
    expect(fenceOf({}, cluster({ ...forced, ...fields }))).toBeUndefined();
  expect(fenceOf({}, etcd)).toBeUndefined();
});

test("a primary does not yield again to a promotion that it has overruled, also after a switchover with a third", () => {
  const fence = selfFenceId(otherId, 2);
  const own = { epoch: 6, promotion: noteOf(thirdId, false) };
  expect(fenceOf({ ...own, withdrawn: [fence] }, cluster(forced))).toBeUndefined();
  expect(fenceOf({ ...own, withdrawn: [selfFenceId(otherId, 1)] }, cluster(forced))).toBe(fence);
});

test("a primary does not yield after a detach at either site, or to a split brain that it has reported", () => {
  expect(fenceOf(detached, cluster(forced))).toBeUndefined();
  expect(fenceOf({}, cluster({ ...forced, other: undefined }))).toBeUndefined();
  expect(fenceOf({ trouble: splitBrain }, cluster(forced))).toBeUndefined();
  expect(fenceOf({ trouble: refusal.trouble }, cluster(forced))).toBeDefined();
});

test("a report rules out only the fence for its own cluster, and ends when a standby follows", () => {
  const reportOf = (clusterId, own = {}) =>
    verdictOf(own, cluster({ ...forced, other: undefined }, clusterId)).fields;
  expect(fenceOf(reportOf(otherId), cluster(forced))).toBeUndefined();
  expect(fenceOf(reportOf(thirdId), cluster(forced))).toBeDefined();
  expect(reportOf(otherId, reportOf(thirdId))).toEqual(reportOf(otherId));
  expect(verdictOf(reportOf(thirdId), cluster({ role: "following", other: named(ownId) }))).toEqual({
    fields: { withdrawn: [] },
  });
});

test("of two forced primaries, only the one that was overruled yields", () => {
  expect(fenceOf(promoted, cluster(forced))).toBeUndefined();
  expect(fenceOf(promoted, cluster({ ...forced, withdrawn: [selfFenceId(ownId, 1)] }))).toBeDefined();
  for (const promotion of [noteOf(otherId, false), noteOf(thirdId)])
    expect(fenceOf({ ...promoted, promotion }, cluster(forced))).toBeDefined();
});

test("a primary forgets its old primary once that follows", () => {
  for (const own of [{}, promoted])
    expect(verdictOf(own, cluster({ role: "following", other: named(ownId) }))).toEqual({
      fields: { withdrawn: [] },
    });
});

test("a detach ends with its epoch, or when the other site follows, and keeps the leases of etcd and aborted attempts", () => {
  expect(fenceOf({ ...detached, epoch: 2 }, cluster(forced))).toBeDefined();
  const own = { withdrawn: ["00000000000000a1", detachmentId(0)], other: named(thirdId, "etcd") };
  expect(verdictOf(own, cluster({ role: "following", other: named(ownId) }))).toEqual({
    fields: { withdrawn: ["00000000000000a1"], other: own.other },
  });
});

test.each([
  [
    {},
    cluster(forced),
    /west was promoted in place of this one, and takes writes too.* other\. "kvraft status"/,
  ],
  [promoted, cluster(), /west was replaced by this one, but takes writes too.* other\. "kvraft status"/],
  [
    promoted,
    cluster({ promotion: noteOf(ownId, false) }),
    /west was replaced by this one.* other\. "kvraft status"/,
  ],
  [promoted, cluster(forced), /west takes writes too.*detach" at the one that you keep$/],
  [detached, cluster(forced), /because of a detach here\./],
  [
    {},
    cluster({ ...forced, other: undefined }),
    /west was promoted in place.*because of a detach there, or a drill\./,
  ],
])("a split brain names its history and its cause (%#)", (record, found, text) => {
  expect(verdictOf(record, found)).toEqual({
    fields: {
      trouble: { kind: "two primaries", text: expect.stringMatching(text) },
      withdrawn: [...(record.withdrawn ?? []), splitBrainId(otherId)],
    },
  });
});

test("etcd and a primary that was meant to forward to it are a split brain", () => {
  expect(verdictOf({}, etcd, { settings: { of: "west", forward: true } }).fields.trouble.kind).toBe(
    "two primaries",
  );
});

test.each([
  [{}, silence, /west, which does not answer\. .*Unless the setting names its standby, remove it$/],
  [{ epoch: 1 }, cluster({}, ownId), /which is this cluster itself\. .*Name the other site's servers$/],
  [{}, cluster(), /which does not follow this cluster\. .*Correct the setting, or move the data directories/],
  [{}, cluster({ role: "following", other: named(thirdId) }), /or seed that cluster from this one$/],
  [{ epoch: 1 }, cluster({ role: "fenced", other: named(ownId) }), /or seed that cluster from this one$/],
  [detached, silence, /^After "kvraft standby detach".* until west follows it again.*remove standby.of if/],
  [
    detached,
    cluster({ role: "fenced", other: named(ownId) }),
    /^After "kvraft standby detach".*standby there$/,
  ],
])("a setting that protects nothing is a warning with a remedy (%#)", (record, found, text) => {
  expect(verdictOf(record, found)).toEqual({ fields: {}, warning: expect.stringMatching(text) });
});

test("silence ends no split brain, and is expected of an old primary", () => {
  expect(verdictOf({ trouble: splitBrain }, silence)).toEqual({ fields: { trouble: splitBrain } });
  expect(verdictOf(promoted, silence)).toEqual({ fields: {} });
});

test("a refused probe is an error, which does not replace a split brain", () => {
  const cause = "This cluster cannot check west, so it does not fence itself after a failover. Refused";
  const errorOf = (text) => ({ fields: { trouble: { kind: "halted", text: expect.stringMatching(text) } } });
  expect(verdictOf({}, refusal)).toEqual(errorOf(`^${cause}$`));
  expect(verdictOf(promoted, refusal)).toEqual(errorOf("^The old primary may.*Refused$"));
  expect(verdictOf({ trouble: splitBrain }, refusal)).toEqual({
    fields: { trouble: splitBrain },
    warning: cause,
  });
});
