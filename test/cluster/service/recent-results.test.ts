import { expect, test } from "bun:test";
import { plainResult } from "../../../src/kv/result.ts";
import { emptyBytes } from "../../../src/lib/bytes.ts";
import { RecentResults } from "../../../src/service/recent-results.ts";
import { bytesOfCommand, sessionlessPut } from "../../../src/wire/command.ts";
import { returnedBytesMax } from "../../../src/wire/state-limits.ts";
import { eachSeed } from "../../support/seed.ts";

const gone = plainResult("ErrResultGone", 1);
const sessionAt = (sequence: number) => ({ name: "s", sequence, acknowledged: 0, bornMs: 1 });
const commandAt = (sequence: number) =>
  bytesOfCommand({ ...sessionlessPut(emptyBytes, emptyBytes), session: sessionAt(sequence) });

test("a retry gets its own bytes or none, and the newest results are kept", () => {
  eachSeed(2, (prng) => {
    const recent = new RecentResults({ users: { meta: { isEnabled: false, revision: 0 } } });
    const payloads = [];
    for (let sequence = 1; sequence <= 40; sequence++) {
      payloads[sequence] = Buffer.alloc(prng.pick([2000, 1_000_000, returnedBytesMax / 4]), sequence);
      recent.applied(commandAt(sequence), { status: "OK", revision: sequence, payload: payloads[sequence] });
      for (let earlier = 1; earlier <= sequence; earlier++) {
        const found = recent.complete(sessionAt(earlier), gone);
        if (found !== gone || sequence - earlier < 3)
          expect(payloads[earlier].equals(found.payload)).toBe(true);
      }
    }
    expect(recent.complete(sessionAt(1), gone)).toBe(gone);
  });
});

test("a change of the permissions ends the results only while authentication is enabled", () => {
  const meta = { isEnabled: false, revision: 0 };
  const recent = new RecentResults({ users: { meta } });
  recent.applied(commandAt(1), { status: "OK", revision: 1, payload: new Uint8Array(2000) });
  meta.revision++;
  expect(recent.complete(sessionAt(1), gone).status).toBe("OK");
  meta.isEnabled = true;
  expect(recent.complete(sessionAt(1), gone)).toBe(gone);
});
