import { expect, test } from "bun:test";
import { auditedRefusalsMax } from "../../../src/service/access/access-limits.ts";
import { AuditLog } from "../../../src/service/access/audit-log.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { World } from "../../support/simulated/world.ts";

test("neither a flood of refusals nor a full disk costs the record of a change", () => {
  const clock = new ManualClock();
  const warnings: string[] = [];
  const file: { text: string; failure?: string | undefined } = { text: "", failure: "ENOSPC" };
  const append = (text: string, done: (failure?: string) => void) =>
    clock.soon(() => {
      if (file.failure === undefined) file.text += text;
      done(file.failure);
    });
  const audit = new AuditLog(clock, append, (line) => warnings.push(line));
  for (let count = 0; count < 1000; count++) audit.refused({ request: "put", user: "ann", reason: "no" });
  audit.record({ event: "change" });
  for (const failure of ["ENOSPC", "ENOSPC", undefined]) {
    file.failure = failure;
    audit.tick();
    clock.run(1000);
  }
  const records = file.text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(records.slice(auditedRefusalsMax)).toMatchObject([
    { event: "change" },
    { event: "omitted", count: 950 },
  ]);
  expect(warnings).toEqual([expect.stringContaining("ENOSPC")]);
});

test("a server does not start if it cannot write its audit log", () => {
  expect(() => new World(1).machines[0]!.start({ auditLog: "/dev/null/audit" })).toThrow(
    "correct the setting auditLog",
  );
});
