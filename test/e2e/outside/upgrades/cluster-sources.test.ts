// Goal: whatever files, variables and flags a command finds, it reaches the cluster that 0.17.0 reaches, with the same login.
// Each exception is listed with its reason, and none leads to another cluster.
import { afterAll, expect, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { root } from "../../page-shell.ts";
import { commitOf } from "../release-programs.ts";

afterAll(cleanUp);

const isUnnamed = ({ input }) => ["nothing", "--cacert and --user"].includes(input);
const isNewlyRefused = (row) => isUnnamed(row) && row.now === "refused";
const hasBackupKey = (row, backupKey) =>
  isUnnamed(row) && Bun.deepEquals(row.now, { ...row.before, backupKey });

const differences = {
  "An open ./kvraft.yml with a mistake is refused, because the next source may be another cluster.": (row) =>
    isNewlyRefused(row) && row.local === "broken open",
  "So is the system's file: only a file that parses shows that its server is open.": (row) =>
    isNewlyRefused(row) && row.system === "broken open" && row.user === "absent",
  "A file that only variables complete is compared too, so it is refused if it lists other servers.": (row) =>
    isNewlyRefused(row) && row.local === "incomplete elsewhere",
  "snapshot save takes the backup key of ./kvraft.yml, which lists the chosen cluster.": (row) =>
    row.local === "open" && hasBackupKey(row, "local.backup"),
  "snapshot save refuses the backup key of another user's file, because that user could withhold the key.": (
    row,
  ) => row.local === "foreign open" && hasBackupKey(row, "refused"),
};

async function rowsOfAllCombinations() {
  const commit = commitOf("0.17.0");
  const sources = temporaryDirectory();
  await $`git -C ${root} archive ${commit} src package.json | tar -C ${sources} -x`;
  symlinkSync(join(root, "node_modules"), join(sources, "node_modules"));
  const withOwnEtc = 'cp /etc/passwd . && mount -t tmpfs none /etc && mv passwd /etc && exec "$@"';
  const main = [process.execPath, join(import.meta.dir, "cluster-sources-main.ts"), sources];
  return $`unshare --mount sh -c ${withOwnEtc} sh ${main}`.cwd(temporaryDirectory()).json();
}

// Only root can give a file to another user.
test.skipIf(process.getuid() !== 0)(
  "each combination of sources leads where it does in 0.17.0, or is listed",
  async () => {
    const rows = await rowsOfAllCombinations();
    const changed = rows.filter(({ before, now }) => !Bun.deepEquals(before, now));
    expect(changed.filter((row) => !Object.values(differences).some((applies) => applies(row)))).toEqual([]);
    for (const [reason, applies] of Object.entries(differences))
      expect(changed.some(applies), reason).toBe(true);
    expect(rows.filter(({ readsTwice }) => readsTwice)).toEqual([]);

    const reached = rows.filter(({ now }) => now !== "refused");
    const passesOverLocalFile = (row) =>
      isUnnamed(row) && row.client === "absent" && /broken|elsewhere/.test(row.local);
    expect(reached.filter(passesOverLocalFile)).toEqual([]);
    expect(new Set(reached.map(({ now }) => now.source.replace(/.*\.config/, "~/.config")))).toEqual(
      new Set([
        ...[
          "--endpoints",
          "KVRAFT_URL",
          "KVRAFT_ENDPOINTS",
          "kvraft.client.yml",
          "~/.config/kvraft/client.yml",
        ],
        ...["kvraft.yml", "/etc/kvraft/kvraft.yml", "KVRAFT_SERVERS", "the default"],
      ]),
    );
  },
);
