import { afterAll, describe, expect, test } from "bun:test";
import { cpSync, existsSync, readdirSync, rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { KVError } from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs, resizeTmpfs } from "../../support/processes/tmpfs.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";

// The disk is full or refuses a write. The node keeps every acknowledged write, and works again when the disk does.
// disk-space.release.test.ts fills disks under load.

afterAll(cleanUp);

/** Writes until the node has stopped. Returns the numbers of the acknowledged writes. */
async function putUntilItEnds(cluster: Cluster, valueBytes: number): Promise<number[]> {
  const client = cluster.client({ timeoutMs: 500 });
  const acknowledged: number[] = [];
  for (let number = 0; cluster.servers[0]!.isRunning && number < 10_000; number++) {
    try {
      await client.put(`key ${number}`, String(number).padStart(valueBytes, "."));
      acknowledged.push(number);
    } catch (error) {
      expect(error).toBeInstanceOf(KVError);
    }
  }
  return acknowledged;
}

async function expectAll(cluster: Cluster, numbers: readonly number[], valueBytes: number): Promise<void> {
  const client = cluster.client();
  for (const number of numbers)
    expect(await client.get(`key ${number}`)).toBe(String(number).padStart(valueBytes, "."));
  await client.put("room", "again");
  expect(await client.get("room")).toBe("again");
}

/** The space that the files below a directory take on the disk. */
function bytesIn(directory: string): number {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0)
    .reduce((bytes, blocks) => bytes + blocks * 512, 0);
}

describe("a node whose log cannot be written recovers", () => {
  test.if(canMount)(
    "the disk is full of the server's own unfinished files, which it removes before it starts",
    async () => {
      const disk = mountTmpfs("48m")!;
      await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
      await cluster.client().put("kept", "safe");
      await cluster.kill9(0);
      const data = cluster.dataDir(0);
      // Such files remain when a kill interrupts a merge.
      const leftovers = ["000900.run", "000901.run"].map((name) => join(data, "store", name));
      for (const path of leftovers) writeFileSync(path, new Uint8Array(8 * 1024 * 1024));
      Bun.spawnSync(["dd", "if=/dev/zero", `of=${join(disk, "filler")}`, "bs=4096"]);
      expect(() => writeFileSync(join(disk, "more"), "more")).toThrow("ENOSPC");
      rmSync(join(disk, "more"), { force: true });
      cluster.restart(0);
      await cluster.awaitLeader();
      for (const path of leftovers) expect(existsSync(path)).toBe(false);
      await expectAll(cluster, [], 0);
      expect(await cluster.client().get("kept")).toBe("safe");
      expect(await cluster.stop(0)).toBe(0);
    },
    120_000,
  );

  test("a file reaches its size limit", async () => {
    // A write beyond the size limit fails like a write to a broken disk. SIGXFSZ is ignored, because a broken disk sends
    // no signal. The limit is 4 or 8 MiB, because shells count in blocks of 512 or 1024 bytes.
    const wrapper = ["sh", "-c", 'trap "" XFSZ; ulimit -f 8192; exec "$@"', "sh"];
    await using cluster = await Cluster.start({ nodes: 1, wrapper });
    const acknowledged = await putUntilItEnds(cluster, 50_000);
    expect(await cluster.servers[0]!.ended()).toBe(1);
    const lastWord = cluster.logOf(0).trimEnd().split("\n").at(-1)!;
    expect(lastWord).toMatch(/Cannot .*"\/.*data.*": .*(too large|EFBIG).*raise .*ulimit -f/i);
    expect(acknowledged.length).toBeGreaterThan(10);
    const copy = join(temporaryDirectory(), "data");
    cpSync(cluster.dataDir(0), copy, { recursive: true });
    expect(existsSync(join(copy, "identity"))).toBe(true);
    await using free = new Cluster({ nodes: 1, dataDir: () => copy });
    free.restart(0);
    await free.awaitLeader();
    await expectAll(free, acknowledged, 50_000);
  });
});

describe.if(canMount)("over HTTP", () => {
  const valueBytes = 50_000;
  /** Returns the status of the put, or 0 if the connection failed. */
  const put = (url: string, number: number) =>
    fetch(`${url}/v1/kv/key%20${number}`, {
      method: "PUT",
      body: String(number).padStart(valueBytes, "."),
    }).then(
      ({ status }) => status,
      () => 0,
    );

  test("a put that fills the disk is not acknowledged, and the earlier puts survive", async () => {
    const disk = mountTmpfs("16m")!;
    await using cluster = new Cluster({ nodes: 1, dataDir: () => join(disk, "data") });
    const [url] = (await startWithHttp(cluster)) as [string];
    const acknowledged: number[] = [];
    for (let number = 0, status = 0; status !== 507; number++) {
      status = await put(url, number);
      expect([201, 503, 507]).toContain(status);
      if (status === 201) acknowledged.push(number);
    }
    expect(acknowledged.length).toBeGreaterThan(50);
    expect(resizeTmpfs(disk, "256m")).toBe(true);
    await until("a put succeeds", async () => (await put(url, 1000)) === 201);
    await expectAll(cluster, acknowledged, valueBytes);
  });

  test("a backup leaves half of the free space to a data directory on the same disk", async () => {
    const disk = mountTmpfs("96m")!;
    await using cluster = new Cluster({ nodes: 1, dataDir: () => join(disk, "data") });
    const [url] = (await startWithHttp(cluster, { TMPDIR: disk })) as [string];
    for (let number = 0; number < 120; number++) expect(await put(url, number)).toBe(201);
    const freeBytes = () => statfsSync(disk).bavail * statfsSync(disk).bsize;
    // The first backup also flushes the memtable. The second one would fit, but would take two thirds of the rest.
    const { length } = await (await fetch(`${url}/v1/snapshot`)).bytes();
    await untilAllIsNamed(disk);
    writeFileSync(join(disk, "filler"), new Uint8Array(freeBytes() - 1.5 * length));
    const refused = await fetch(`${url}/v1/snapshot`);
    expect([refused.status, await refused.text()]).toEqual([503, expect.stringContaining("more than half")]);
    await until("the log names the backup", () => /warn +Cannot prepare the backup/.test(cluster.logOf(0)));
    await until("the metrics show the free space", async () => {
      const metrics = await (await fetch(`${url}/metrics`)).text();
      return metrics.includes(`\nkvraft_disk_free_bytes ${freeBytes()}\n`);
    });
  });

  test("a backup that fills the temporary directory is refused, leaves no file, and harms nothing", async () => {
    const [disk, temporary] = [mountTmpfs("96m")!, mountTmpfs("5m")!];
    await using cluster = new Cluster({ nodes: 1, dataDir: () => join(disk, "data") });
    const [url] = (await startWithHttp(cluster, { TMPDIR: temporary })) as [string];
    for (let number = 0; number < 60; number++) expect(await put(url, number)).toBe(201);
    // The temporary directory is used only when the data directory has even less room.
    await (await fetch(`${url}/v1/snapshot`)).bytes();
    await untilAllIsNamed(disk);
    writeFileSync(
      join(disk, "filler"),
      new Uint8Array(statfsSync(disk).bavail * statfsSync(disk).bsize - 4 * 2 ** 20),
    );
    const refused = await fetch(`${url}/v1/snapshot`);
    expect([refused.status, await refused.text()]).toEqual([503, expect.stringContaining("TMPDIR")]);
    await until("the unfinished backup is removed", () => readdirSync(temporary).length === 0);
    expect(await put(url, 60)).toBe(201);
    expect(resizeTmpfs(temporary, "64m")).toBe(true);
    expect((await (await fetch(`${url}/v1/snapshot`)).bytes()).length).toBeGreaterThan(61 * valueBytes);
  });
});

/** The file of a backup has no name, and holds its space until the server has closed it. */
function untilAllIsNamed(disk) {
  return until("only named files take space", () => {
    const { blocks, bavail, bsize } = statfsSync(disk);
    return (blocks - bavail) * bsize === bytesIn(disk);
  });
}
