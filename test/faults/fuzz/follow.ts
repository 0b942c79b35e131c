/** Changes of a source, as a standby applies them. Whatever they are, its state stays one that can be read and loaded. */

import { toUtf8 } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { featureLevelCommand, followCommand, roleCommand } from "../../../src/wire/command.ts";
import { standbyLevel } from "../../../src/wire/feature-level.ts";
import { decodeMirrored, encodeMirrored } from "../../../src/wire/standby/mirrored-changes.ts";
import { plainPrimary } from "../../../src/wire/standby/role-record.ts";
import { unknownPosition } from "../../../src/wire/standby/source-position.ts";
import { Replica } from "../../support/state/replica.ts";
import { bytesTarget, ensure } from "./fuzzer.ts";
import { mutate } from "./mutate.ts";
import { encoded } from "./values.ts";

const other = { kind: "kvraft", clusterId: "00000000000000c1", address: "a:1" };

/** Mostly changes that fit an empty state, so that they are written. */
function draw(prng) {
  const key = () => toUtf8(prng.pick(["a", "b", "c"]));
  const id = () => prng.pick(["00000000000000a1", "00000000000000a2"]);
  let revision = 1;
  const put = () => {
    const life = prng.chance(5, 6) ? { created: revision, count: 1 } : { created: 2, count: 2 };
    const lifetime = { lease: prng.pick([id(), undefined]), expires: prng.pick([5, undefined]) };
    const record = { value: key(), modified: revision, ...life, ...lifetime };
    return { kind: "put", key: key(), record, ttlMs: prng.pick([0, 5000]), isPinned: prng.chance(1, 2) };
  };
  const bytes = encoded((writer) => {
    for (let left = prng.int(0, 4); left > 0; left--) {
      encodeMirrored(writer, { kind: "revision", revision: ++revision, wallMs: prng.u32() });
      for (let count = prng.int(1, 2); count > 0; count--)
        encodeMirrored(writer, prng.chance(2, 3) ? put() : { kind: "delete", key: key() });
      const lease = { kind: "lease", id: id(), ttlMs: prng.pick([0, 5000]) };
      if (prng.chance(1, 3)) encodeMirrored(writer, prng.pick([lease, { kind: "forget leases" }]));
    }
  });
  return prng.chance(1, 2) ? bytes : mutate(prng, bytes);
}

export const followTarget = bytesTarget("follow", draw, (bytes) => {
  try {
    decodeMirrored(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return;
    throw error;
  }
  const replica = new Replica();
  replica.apply(featureLevelCommand(standbyLevel));
  replica.apply(roleCommand({ ...plainPrimary, version: 1, role: "following", other }));
  const turn = { epoch: 0, after: 0, number: 1, isFirst: true };
  replica.apply(followCommand({ ...turn, position: unknownPosition, bytes }));
  replica.flush();
  replica.restart([]);
  for (const { kind, key, revision } of replica.machine.eventsFrom(2))
    ensure(
      kind !== "put" || replica.machine.getRecordAt(key, revision)?.modified === revision,
      "each put has its record",
    );
  replica.db.close();
});
