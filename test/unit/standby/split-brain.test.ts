import { expect, test } from "bun:test";
import { selfFenceId } from "../../../src/kv/standby/promotion-note.ts";
import { fenceAfterReturn } from "../../../src/standby/split-brain.ts";

const [ownId, otherId, thirdId] = ["00000000000000c1", "00000000000000c2", "00000000000000c3"];

test("a primary does not yield again to a promotion that it has overruled, also after a switchover with a third", () => {
  const record = { role: "primary", epoch: 2, other: { clusterId: ownId }, withdrawn: [] };
  const fence = selfFenceId(otherId, record.epoch);
  const own = { role: "primary", epoch: 6, promotion: { isForced: false, predecessor: thirdId } };
  const fenceWith = (withdrawn) =>
    fenceAfterReturn(ownId, { ...own, withdrawn }, { clusterId: otherId, record });
  expect(fenceWith([fence])).toBeUndefined();
  expect(fenceWith([selfFenceId(otherId, record.epoch - 1)])).toBe(fence);
});
