import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader tells a follower the index for its reads without asking a quorum whether it still leads.",
  edits: [
    {
      file: "src/service/read-processor.ts",
      from: "    read.memory =",
      to: `    if (read.type === "index" && driver.isReady) return read.index(driver.applied.index);
    read.memory =`,
    },
  ],
  kinds: ["client-narrow", "transfer", "partition"],
  isStatic: true,
  // All clients read at n2, which is cut off together with its leader n1 while the other three elect a new one.
  story: (plan) => ({
    ...plan,
    founders: 5,
    machines: Array(5).fill({ ...plan.machines[0], writeMsMin: 1, writeMsMax: 2 }),
    survivors: [0, 1, 2, 3, 4],
    faultsMs: 12_000,
    incidents: [
      ...plan.clients.map((_, client) => ({
        atMs: 0,
        kind: "client-narrow",
        client,
        target: 1,
        forMs: 12_000,
      })),
      ...[0, 3000, 6000, 9000].flatMap((atMs) => [
        { atMs: atMs + 500, kind: "transfer", to: 0 },
        { atMs: atMs + 1300, kind: "partition", side: [0, 1], direction: "both", mode: "drop", forMs: 1500 },
      ]),
    ],
  }),
  runsMax: 30,
};
