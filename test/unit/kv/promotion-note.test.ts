import { expect, test } from "bun:test";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { isSelfFenceId, selfFenceId } from "../../../src/wire/standby/promotion-note.ts";
import { decodeRoleRecord, encodeRoleRecord, plainPrimary } from "../../../src/wire/standby/role-record.ts";

const promotion = { isForced: true, predecessor: "00000000000000aa", revision: 7, wallMs: 1_700_000_000_000 };
const attempts = Array.from({ length: 16 }, (_, at) => `${at}`.padStart(16, "f"));

function bytesOf(record) {
  const writer = new ByteWriter();
  encodeRoleRecord(writer, record);
  return writer.copy();
}
const decoded = (bytes) => decodeRoleRecord(new ByteReader(bytes));

test.each([true, false])(
  "a note takes the place of the oldest withdrawn attempts (forced: %p)",
  (isForced) => {
    const record = { ...plainPrimary, epoch: 1, withdrawn: attempts, promotion: { ...promotion, isForced } };
    expect(decoded(bytesOf(record))).toMatchObject({ ...record, withdrawn: attempts.slice(4) });
  },
);

test("a note is void after 0.9.0 has changed the epoch, and every member still writes the same bytes", () => {
  const bytes = bytesOf({ ...plainPrimary, epoch: 1, promotion });
  const epochAt = 2;
  for (const epoch of [1, 2]) {
    bytes[epochAt] = epoch;
    expect(decoded(bytes).promotion).toEqual(epoch === 1 ? promotion : undefined);
    expect(bytesOf(decoded(bytes))).toEqual(bytes);
  }
});

test("the id of a cluster's own fence differs for each epoch, and is told from a random one", () => {
  const { predecessor: id } = promotion;
  expect(selfFenceId(id, 1)).not.toBe(selfFenceId(id, 2));
  expect(
    [selfFenceId(id, 1), selfFenceId(attempts[0], 1), attempts[1]].map((each) => isSelfFenceId(each, id)),
  ).toEqual([true, false, false]);
});
