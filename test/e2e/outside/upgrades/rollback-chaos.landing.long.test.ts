// Goal: any member can be given the previous release until the upgrade is finalized, and nothing is lost.
// SLOW=1 runs ten rounds.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { repetitions } from "../../../support/repetitions.ts";
import { previousRelease } from "../release-programs.ts";
import { RollbackRun } from "./rollback-run.ts";

afterAll(cleanUp);

const seed = Number(process.env["SEED"] ?? 20_261_230);
const rounds = Number(process.env["ROUNDS"] ?? repetitions(1, 10));

const version = previousRelease;

for (const [at, mode] of (["server", "etcd"] as const).entries())
  test(
    `kvraft ${mode} is upgraded from ${version} and rolled back under load and kills, with a standby and encrypted backups`,
    async () => {
      await using run = new RollbackRun(version, mode, seed + at, (line) =>
        console.log(`SEED=${seed}, ${version}, ${mode}: ${line}`),
      );
      await run.run(rounds);
      expect(run.counts).toMatchObject({ upgrades: rounds, rollbacks: rounds });
      expect(run.counts.kills).toBeGreaterThan(0);
    },
    600_000 * rounds,
  );
