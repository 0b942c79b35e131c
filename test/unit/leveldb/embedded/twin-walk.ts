/** Random calls of the Level interface, made in lock step on several databases. All must give the same answers. */
import { expect } from "bun:test";
import type { AbstractIterator, AbstractLevel, AbstractSnapshot } from "abstract-level";
import type { Prng } from "../../../../src/env/prng.ts";

export type Database = AbstractLevel<string | Buffer | Uint8Array, Buffer, Buffer>;
export type Operation = { type: "put"; key: Buffer; value: Buffer } | { type: "del"; key: Buffer };

export const encodings = { keyEncoding: "buffer", valueEncoding: "buffer" };

/** A database with the snapshot and the iterator that the walk has open in it. */
export interface Twin {
  readonly database: Database;
  snapshot?: AbstractSnapshot;
  iterator?: AbstractIterator<Database, Buffer, Buffer>;
}

type Call = (twin: Twin) => unknown;

/** Few keys, so that calls meet. Many are the beginning of another one, and some are no UTF-8. */
function drawKey(prng: Prng): Buffer {
  return Buffer.from(Array.from({ length: prng.pick([0, 1, 2, 2, 3, 3]) }, () => prng.pick([0, 1, 97, 255])));
}

export function drawOperations(prng: Prng): Operation[] {
  return Array.from({ length: prng.int(1, 6) }, () => {
    const key = drawKey(prng);
    const value = Buffer.alloc(prng.pick([0, 1, 20, 20, 300, 300, 5000]), `${prng.u32()}`);
    return prng.chance(1, 4) ? { type: "del", key } : { type: "put", key, value };
  });
}

/** Has at most one limit at each end. */
function drawRange(prng: Prng): object {
  return {
    [prng.pick(["gt", "gte", "unused"])]: drawKey(prng),
    [prng.pick(["lt", "lte", "unused"])]: drawKey(prng),
    reverse: prng.chance(1, 2),
  };
}

export function drawRead(prng: Prng): Call {
  const [key, other, range, limit] = [drawKey(prng), drawKey(prng), drawRange(prng), prng.int(-1, 9)];
  const usesSnapshot = prng.chance(1, 2);
  const valueEncoding = prng.pick(["buffer", "utf8", "hex"]);
  const options = ({ snapshot }: Twin) => ({ valueEncoding, ...(usesSnapshot && snapshot && { snapshot }) });
  return prng.pick<Call>([
    (twin) => twin.database.get(key, options(twin)),
    (twin) => twin.database.getSync(key, options(twin)),
    (twin) => twin.database.getMany([key, other], options(twin)),
    (twin) => twin.database.hasMany([key, other], options(twin)),
    (twin) => twin.database.iterator({ ...range, limit, ...options(twin) }).all(),
    (twin) => twin.database.keys({ ...range, ...options(twin) }).all(),
    (twin) => twin.database.values({ ...range, limit, ...options(twin) }).all(),
    async ({ iterator }) => [await iterator?.next(), await iterator?.next()],
    ({ iterator }) => iterator?.seek(key),
    async (twin) => {
      // A seek in an empty classic-level can abort the process.
      if ((await twin.database.keys({ limit: 1 }).all()).length === 0) return;
      await twin.iterator?.close();
      twin.iterator = twin.database.iterator(range);
    },
    async (twin) => {
      await twin.snapshot?.close();
      twin.snapshot = twin.database.snapshot();
    },
  ]);
}

export function drawWrite(prng: Prng): Call {
  const [key, operations, range, limit] = [
    drawKey(prng),
    drawOperations(prng),
    drawRange(prng),
    prng.int(-1, 3),
  ];
  const options = { ...encodings, sync: prng.chance(1, 20) };
  const batch: Call = ({ database }) => database.batch(operations, options);
  return prng.pick<Call>([
    batch,
    batch,
    ({ database }) => database.put(key, key, options),
    ({ database }) => database.del(key, options),
    ({ database }) => database.batch().del(key).put(operations[0]!.key, key).write(options),
    async ({ database }) => {
      // classic-level does not clear a range that holds only the empty key.
      await database.del(Buffer.of());
      await database.clear({ ...range, limit });
    },
  ]);
}

export const readAll: Call = ({ database }) => database.iterator().all();

export async function expectSame(twins: readonly Twin[], call: Call): Promise<void> {
  const [own, ...others] = await Promise.all(twins.map(call));
  expect(
    others.map(() => own),
    `${call}`,
  ).toEqual(others);
}
