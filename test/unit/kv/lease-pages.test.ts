import { expect, spyOn, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { leaseKeysRead } from "../../../src/wire/lease/lease-read.ts";
import { decodePage, decodeRangeRead } from "../../../src/wire/range-read.ts";
import { grant, leaseId, put, TimedReplica } from "../../support/state/timed-replica.ts";

const lease = leaseId(1);

/** Lists the keys of a lease with 1,500 keys, and changes `changesOf(page)` keys after each page. */
function list(changesOf) {
  const [replica, prng, attached] = [new TimedReplica(), new Prng(1), new Set()];
  const toggle = () => {
    const key = `k${prng.int(0, 4000)}`;
    replica.run(put(key, attached.delete(key) || !attached.add(key) ? {} : { lease }));
  };
  replica.run(grant(lease, 60_000));
  while (attached.size < 1500) toggle();
  let pages = 0;
  for (let read = leaseKeysRead(lease); read !== undefined; pages++) {
    const writer = new ByteWriter();
    replica.machine.writePage(writer, read, { bytesMax: 200, hasTime: () => true }, replica.nowMs);
    const { rows, next } = decodePage(new ByteReader(writer.view()), "keys");
    const first = fromUtf8(read.keys.start.subarray(8));
    const rest = [...attached].filter((key) => key >= first).toSorted();
    expect(rows.map(({ key }) => fromUtf8(key))).toEqual(
      next === undefined ? rest : rest.slice(0, rows.length),
    );
    read = next && decodeRangeRead(new ByteReader(next));
    for (let count = changesOf(pages); count > 0; count--) toggle();
  }
  expect(pages).toBeGreaterThan(30);
}

test("the pages of a lease's keys sort them once, also while some of them change", () => {
  using sort = spyOn(Array.prototype, "sort");
  list(() => 20);
  expect(sort.mock.contexts.filter(({ length }) => length > 1000).length).toBe(1);
});

test("each page shows the present keys, however many have changed since the last one", () => {
  list((page) => (page % 10 === 0 ? 1500 : 0));
});
