// What users of other backup programs have met. test/faults/FIELD-REPORTS.md has the reports.
import { afterAll, expect, test } from "bun:test";
import { copyFileSync, existsSync } from "node:fs";
import { formatBackupName, parseBackupName } from "../../../src/backup/backup-name.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("a backup that is dated years ahead holds up no other, and is not taken for the newest", async () => {
  const to = temporaryDirectory();
  await using cluster = await Cluster.start({ nodes: 1, backup: { to, every: "2s" } });
  const lastBackup = async (revision) => {
    const has = ([node]) => parseBackupName(node?.backup?.last ?? "")?.revision >= revision;
    return (await cluster.awaitStatus(`a backup of revision ${revision}`, has))[0].backup.last;
  };
  const first = await lastBackup(1);
  await cluster.stop(0);
  const ahead = formatBackupName({ ...parseBackupName(first), timeMs: Date.now() + 20 * 365 * 86_400_000 });
  copyFileSync(`${to}/${first}`, `${to}/${ahead}`);
  cluster.servers[0].start();
  await lastBackup(await cluster.client({ timeoutMs: 60_000 }).put("a", "1"));
  await cluster.stop(0);
  expect((await kvraft(["snapshot", "inspect", to])).stdout).toContain("content: 1 key");
});

test("a misspelled setting for the key stops the start, so that no plain backup is made", async () => {
  const directory = temporaryDirectory();
  const [to, key] = [`${directory}/backups`, `${directory}/key`];
  await kvraft(["snapshot", "keygen", key]);
  const cases = [
    [{ to, keyFiles: key }, {}, "did you mean keyFile?"],
    [{ to }, { KVRAFT_BACKUP_KEY_FILE: key }, "did you mean KVRAFT_BACKUP_KEYFILE?"],
  ];
  for (const [backup, env, hint] of cases) {
    await using cluster = new Cluster({ nodes: 1, backup });
    const outcome = await kvraft(["server", cluster.servers[0].configPath], { env });
    expect(outcome).toMatchObject({ code: 2, stderr: expect.stringContaining(hint) });
  }
  expect(existsSync(to)).toBe(false);
});
