import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A transaction that its client sends again is executed again.",
  edits: [
    {
      file: "src/service/write-processor.ts",
      from: 'if (verdict.kind === "duplicate")',
      to: 'if (verdict.kind === "duplicate") return false;\n    if (false)',
    },
    {
      file: "src/kv/state-machine.ts",
      from: '      if (verdict.kind !== "apply") {',
      to: '      if (verdict.kind !== "apply" && !(verdict.kind === "duplicate" && command.type === "transaction")) {',
    },
    {
      file: "src/kv/session-table.ts",
      from: `    assert(stamp.sequence === session.last + 1, "a session applies its commands in order");
`,
      to: `    if (stamp.sequence !== session.last + 1) return;
`,
    },
  ],
  hasPrograms: true,
  runsMax: 100,
};
