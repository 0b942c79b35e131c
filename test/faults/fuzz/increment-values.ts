import type { Prng } from "../../../src/env/prng.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import type { StateChange } from "../../../src/wire/history/state-change.ts";
import { encodeUserRow, keyOfUserRow } from "../../../src/wire/users/user-rows.ts";

export function randomChanges(prng: Prng, after: number, last: number): StateChange[] {
  const [text, id] = [() => toUtf8(`${prng.u32()}`.repeat(prng.int(0, 3))), "00000000000000a1"];
  const changes: StateChange[] = [];
  for (let revision = after + 1; revision <= last; revision++) {
    const lifetime = { lease: prng.pick([id, undefined]), expires: prng.pick([prng.u32(), undefined]) };
    const record = { value: text(), created: after, modified: revision, count: 2, ...lifetime };
    changes.push(
      { kind: "revision", revision, wallMs: prng.u32() },
      { kind: "put", key: text(), record, ttlMs: prng.pick([0, 5_000]), isPinned: prng.chance(1, 2) },
      { kind: "delete", key: text() },
    );
  }
  const user = { kind: "user", name: "anna", principal: 1, generation: 1, hash: "", roles: ["r"] } as const;
  const rows = [{ key: keyOfUserRow(user), value: encodeUserRow(user) }];
  return [
    ...changes,
    { kind: "forget leases" },
    { kind: "lease", id, ttlMs: 5_000 },
    { kind: "users", rows },
  ];
}
