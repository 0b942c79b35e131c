import { afterAll, expect, test } from "bun:test";
import { linkSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { formatBackupName, parseBackupName } from "../../../src/backup/backup-name.ts";
import { formatIncrementName } from "../../../src/backup/chain/increment-name.ts";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";

afterAll(cleanUp);

/** 480 is ten times the default of `keep`. An hour with `continuous: 5s` has 720 increments. */
const [chains, increments] = [repetitions(120, 480), 720];

/** Adds the names of older chains. Nothing needs their content. */
function addOldChains(to: string): void {
  const newest = readdirSync(to).flatMap((name) => parseBackupName(name) ?? [])[0]!;
  const hex = (number: number): string => number.toString(16).padStart(8, "0");
  for (let chain = 1; chain <= chains; chain++) {
    const full = { ...newest, revision: 0, timeMs: newest.timeMs - (chain + 1) * 3_600_000 };
    const path = `${to}/${formatBackupName(full)}`;
    writeFileSync(path, "");
    for (let number = 1; number <= increments; number++) {
      const fields = {
        number,
        timeMs: full.timeMs + 5_000 * number,
        previous: hex(number),
        checksum: hex(number + 1),
      };
      linkSync(path, `${to}/${formatIncrementName({ full, revision: 0, ...fields })}`);
    }
  }
}

test(`with ${chains * increments} backup files, the helpers and a restore each take less than 100 MiB`, async () => {
  const directory = temporaryDirectory();
  const to = `${directory}/backups`;
  mkdirSync(to);
  const backup = { to, every: "1h", keep: 1000, continuous: "1s" };
  await using cluster = await Cluster.start({ nodes: 1, backup });
  const client = cluster.client({ timeoutMs: 60_000 });
  const save = async (): Promise<void> => {
    const revision = await client.put("k", "v");
    await cluster.awaitStatus(
      "a backup",
      ([node]) => (node!.backup?.savedRevision ?? 0) >= revision,
      300_000,
    );
  };
  await save();
  await cluster.stop(0);
  addOldChains(to);
  cluster.configure(0, undefined, { backup: { ...backup, testEvery: "1s" } });
  cluster.restart(0);
  let helperKibibytes = 0;
  const { pid } = cluster.servers[0]!;
  const textOf = (path: string): Promise<string> =>
    Bun.file(path)
      .text()
      .catch(() => "");
  await Promise.all([
    save(),
    until(
      "a restore test",
      async () => {
        for (const child of readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8")
          .split(" ")
          .filter(Boolean)) {
          const peak = /^VmHWM:\s*(\d+)/m.exec(await textOf(`/proc/${child}/status`))?.[1];
          helperKibibytes = Math.max(helperKibibytes, Number(peak ?? 0));
        }
        // The test lists all files and replays the present chain. Then it fails at the empty files of the previous one.
        return (await client.status())[0]!.backup?.testFailure !== undefined;
      },
      300_000,
      () => cluster.logOf(0),
    ),
  ]);
  await cluster.stop(0);
  const target = new Cluster({ nodes: 1 });
  const args = ["snapshot", "restore", to, target.servers[0]!.configPath, "--to", "latest"];
  const restore = Bun.spawn([binary, ...args], { env: cleanEnvironment(), stdout: "ignore", stderr: "pipe" });
  expect(await restore.exited, await restore.stderr.text()).toBe(0);
  const peaks = [helperKibibytes / 1024, restore.resourceUsage()!.maxRSS / 2 ** 20].map(Math.round);
  console.log(`Peaks of the helpers and of the restore: ${peaks.join(" and ")} MiB`);
  for (const peak of peaks) expect(peak).toBeWithin(10, 100);
});
