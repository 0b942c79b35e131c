import { afterAll, describe, expect, test } from "bun:test";
import { chmodSync, chownSync, existsSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { atEnd, cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

// Goal: a server never starts when it cannot really lock its directory. Two servers on one directory would lose acknowledged
// writes.

afterAll(cleanUp);

const nobody = 65_534;
const isRoot = process.getuid?.() === 0;
if (!isRoot) process.stdout.write("Skipped: locks of another user, and read-only disks; both take root\n");

function run(...command: string[]): { code: number; text: string } {
  const { exitCode, stdout, stderr } = Bun.spawnSync(command, { env: cleanEnvironment() });
  return { code: exitCode, text: `${stdout}${stderr}` };
}

const asNobody = ["setpriv", `--reuid=${nobody}`, "--clear-groups"];

/** Returns a cluster of one server that has run and was stopped. */
async function stoppedCluster(dataDir?: string): Promise<Cluster> {
  const cluster = await Cluster.start({ nodes: 1, ...(dataDir && { dataDir: () => dataDir }) });
  await cluster.client().put("a", "1");
  expect(await cluster.stop(0)).toBe(0);
  return cluster;
}

/** Runs each command that locks a data directory. All of them must end with this message, by default with status 2. */
function expectRefused(cluster: Cluster, wrapper: readonly string[], message: RegExp, ofServer = 2): void {
  const directory = cluster.dataDir(0);
  const backup = join(cluster.directory, "backup");
  for (const command of [
    ["server", cluster.servers[0]!.configPath],
    ["doctor", directory],
    ["snapshot", "save", backup, "--data-dir", directory],
  ]) {
    const { code, text } = run(...wrapper, binary, ...command);
    expect(text).toMatch(message);
    expect({ command, code }).toEqual({ command, code: command[0] === "server" ? ofServer : 2 });
  }
  expect(existsSync(backup)).toBe(false);
}

describe.if(isRoot)("a lock file that this user may not write", () => {
  test.each(["LOCK", "store/LOCK"])(
    "%s of root with mode 0444: nothing starts on the directory",
    async (name) => {
      await using cluster = await stoppedCluster();
      const directory = cluster.dataDir(0);
      run("chmod", "755", cluster.directory, join(cluster.directory, "data"));
      run("chown", "-R", String(nobody), directory);
      chownSync(join(directory, name), 0, 0);
      chmodSync(join(directory, name), 0o444);
      const server = run(...asNobody, binary, "server", cluster.servers[0]!.configPath);
      expect(server.text).toContain(
        `Cannot lock "${join(directory, name)}": it belongs to user 0 with mode 0444, and this process (user ${nobody}) may ` +
          "not write it, so the lock would not exclude other processes; run as the user that owns the data directory, or " +
          "give this user the whole directory (chown -R)",
      );
      expect(server.code).toBe(2);
      if (name === "LOCK") expectRefused(cluster, asNobody, /Cannot lock ".*LOCK": it belongs to user 0/);
      run("chown", "-R", String(nobody), directory);
      chmodSync(join(directory, name), 0o644);
      expect(run(...asNobody, binary, "doctor", directory)).toMatchObject({ code: 0 });
    },
  );

  test("on a read-only disk, a server may be started again, and the message says what else helps", async () => {
    const disk = temporaryDirectory();
    if (run("mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", disk).code !== 0) return;
    atEnd(() => run("umount", "-l", disk));
    await using cluster = await stoppedCluster(join(disk, "data"));
    expect(run("mount", "-o", "remount,ro", disk).code).toBe(0);
    expectRefused(
      cluster,
      [],
      /LOCK": its file system is read-only, .* use a copy of the whole directory/,
      3,
    );
    const elsewhere = new Cluster({ nodes: 1, dataDir: () => disk });
    expect(run(binary, "server", elsewhere.servers[0]!.configPath).text).toMatch(
      /read-only .* ReadWritePaths/,
    );
  });
});

test.if(isRoot)(
  "a directory that this user may not read is reported as such, and not as missing or empty",
  async () => {
    await using cluster = await stoppedCluster();
    run("chmod", "755", cluster.directory, join(cluster.directory, "data"));
    chmodSync(cluster.dataDir(0), 0o700);
    expectRefused(cluster, asNobody, /permission denied.*; give this user the right to read and write there/);
  },
);

test.if(isRoot)(
  "a server that cannot read a file of root names the owner, and ends in order while the other members run",
  async () => {
    await using cluster = await Cluster.start();
    await cluster.stop(0);
    const directory = cluster.dataDir(0);
    const start = () => run("timeout", "20", ...asNobody, binary, "server", cluster.servers[0]!.configPath);
    const refusalOf = (path: string) => ({
      code: 2,
      text: expect.stringMatching(
        new RegExp(
          `^[^\\n]*"${path}" belongs to user 0 with mode 0600, and this process runs as user ${nobody}; see chown and chmod\\n$`,
        ),
      ),
    });
    run("chmod", "755", cluster.directory, join(cluster.directory, "data"));
    run("chown", "-R", `${nobody}`, directory);
    expect(run("sh", "-c", 'umask 077; "$0" auth reset "$1"', binary, directory).code).toBe(0);
    expect(start()).toEqual(refusalOf(`${directory}/auth-reset`));
    const backup = join(cluster.directory, "backup");
    expect(run(binary, "snapshot", "save", backup, "--data-dir", directory).code).toBe(0);
    expect(run(...asNobody, binary, "snapshot", "inspect", backup)).toEqual(refusalOf(backup));
    chmodSync(cluster.servers[0]!.configPath, 0o600);
    expect(start()).toEqual(refusalOf(cluster.servers[0]!.configPath));
  },
);

test("a lock file that is a link or has content is named in the message, with a way to correct it", async () => {
  await using cluster = await stoppedCluster();
  const lock = join(cluster.dataDir(0), "LOCK");
  rmSync(lock);
  symlinkSync(join(cluster.directory, "elsewhere"), lock);
  expectRefused(
    cluster,
    [],
    /LOCK": it is a symbolic link, and must be an ordinary file; .* remove this lock file/,
  );
  rmSync(lock);
  writeFileSync(lock, "4711\n");
  expectRefused(
    cluster,
    [],
    /LOCK": it has 5 bytes, and a lock file of kvraft is empty; .* remove this lock file/,
  );
  rmSync(lock);
  cluster.restart(0);
  await cluster.awaitLeader();
});

test("after the lock file of a running server was removed, no other server uses its log or store", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  await cluster.client().put("a", "1");
  const directory = cluster.dataDir(0);
  const listing = () => run("sh", "-c", `cd ${directory} && ls log store && cat identity | sha256sum`).text;
  rmSync(join(directory, "LOCK"));
  const before = listing();
  // Another server uses the same directory, at another port.
  const other = new Cluster({ nodes: 1, dataDir: () => directory });
  const second = run("timeout", "10", binary, "server", other.servers[0]!.configPath);
  expect(second.code).toBe(2);
  expect(second.text).toContain("is locked by another process");
  expect(listing()).toBe(before);
  await cluster.client().put("b", "2");
});

test("a server whose directory was removed stops by itself, and writes nothing into a new directory of that name", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const directory = cluster.dataDir(0);
  for (let at = 0; at < 5; at++) await cluster.client().put(`old ${at}`, "1");
  rmSync(directory, { recursive: true });
  expect(await cluster.servers[0]!.ended()).toBe(1);
  expect(cluster.logOf(0)).toContain(`Cannot go on with "${directory}": it was removed, moved or replaced`);
  expect(existsSync(directory)).toBe(false);

  // An operator starts a new server while the old one still runs, and then stops the old one.
  cluster.restart(0);
  for (let at = 0; at < 5; at++) await cluster.client().put(`old ${at}`, "1");
  rmSync(directory, { recursive: true });
  const other = new Cluster({ nodes: 1, dataDir: () => directory });
  other.restart(0);
  await until("the new directory", () => existsSync(join(directory, "store", "MANIFEST")));
  expect(await cluster.stop(0)).toBe(1);
  for (let at = 0; at < 20; at++) await other.client().put(`new ${at}`, "1");
  await other.kill9(0);
  other.restart(0);
  for (let at = 0; at < 20; at++) expect(await other.client().get(`new ${at}`)).toBe("1");
  expect(await other.client().get("old 0")).toBeUndefined();
  await other.stop(0);
});
