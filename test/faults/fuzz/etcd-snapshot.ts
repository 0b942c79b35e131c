/** A real snapshot of etcd with changed bytes and a correct checksum. It is read, or refused with a KvraftError. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { EtcdSnapshot } from "../../../src/etcd-format/snapshot/etcd-snapshot.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";

const valid = Bun.gunzipSync(readFileSync("test/e2e/etcd/snapshots/etcd-3.7.db.gz"));

export const etcdSnapshotTarget: FuzzTarget = {
  name: "etcd-snapshot",
  run(prng) {
    const bytes = valid.slice();
    const end = bytes.length - 32;
    for (let count = prng.int(1, 8); count > 0; count--)
      bytes[4096 * prng.int(0, end / 4096 - 1) + prng.int(0, prng.pick([40, 4095]))] = prng.int(
        0,
        prng.pick([24, 255]),
      );
    bytes.set(createHash("sha256").update(bytes.subarray(0, end)).digest(), end);
    const snapshot = new EtcdSnapshot("s", {
      size: () => bytes.length,
      read: (at, length) => bytes.slice(at, at + length),
    });
    using _open = { [Symbol.dispose]: () => snapshot.close() };
    try {
      for (const _ of snapshot.check());
    } catch (error) {
      if (error instanceof KvraftError) return;
      throw error;
    }
    for (const row of snapshot.rows())
      ensure(
        "storeKey" in row || (row.created >= 1 && row.created <= row.modified),
        "a key has a possible life",
      );
  },
};
