import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader answers a renewal from its own state, before the renewal is committed.",
  edits: [
    {
      file: "src/service/write-processor.ts",
      from: "this.#renewals.add(caller, renewal);",
      to: 'const times = new ByteWriter();\nfor (const each = new ByteReader(renewal.ids); each.remaining > 0; ) times.varint(this.#replica.machine.leases.get(each.id())?.ttlMs ?? 0);\ncaller.done({ status: "OK", revision: 1, payload: times.take() });\nthis.#renewals.add({ remainingMs: 1000, done() {}, refused() {}, unknown() {} }, renewal);',
    },
    {
      file: "src/service/write-processor.ts",
      from: "const leaderBusyText",
      to: 'import { ByteReader, ByteWriter } from "../lib/codec.ts";\nconst leaderBusyText',
    },
  ],
  hasLeases: true,
  runsMax: 40,
};
