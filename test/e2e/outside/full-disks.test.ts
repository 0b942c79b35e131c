// Goal: what full disks do on real file systems. These tests need root.
import { afterAll, expect, test } from "bun:test";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { basename, join } from "node:path";
import { $ } from "bun";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { segmentName } from "../../../src/raftlog/segment.ts";
import { SpareSegment, spareName } from "../../../src/raftlog/spare-segment.ts";
import { sendLargeUpkeep } from "../../faults/sim/large-upkeep.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { atEnd, cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { hangMs, until } from "../../support/wait.ts";
import { fill, untilItWrites, value } from "../disks/filling.ts";

afterAll(cleanUp);

const { root, environment } = await installDebianPackages("e2fsprogs", "xfsprogs", "btrfs-progs");
const mebibyte = 1024 * 1024;
const block = new Uint8Array(4096);
const patient = { timeoutMs: hangMs };

async function mountImage(type: string, megabytes: number, ...flags: string[]): Promise<string> {
  const [image, path] = [join(temporaryDirectory(), "image"), temporaryDirectory()];
  writeFileSync(image, "");
  truncateSync(image, megabytes * mebibyte);
  await $`${`${root}/sbin/mkfs.${type}`} -q ${flags} ${image}`
    .env({ ...process.env, ...environment })
    .quiet();
  await $`mount -o loop ${image} ${path}`;
  atEnd(() => $`umount --lazy ${path}`);
  return path;
}

/** Fills a disk, and takes each block that comes free, as a runaway log does. */
async function keepFull(disk: string) {
  const { bavail, bsize } = statfsSync(disk);
  await $`fallocate -l ${bavail * bsize - mebibyte} ${disk}/bulk`;
  // Only this descriptor is written, so the writer can never reach another file system.
  const descriptor = openSync(join(disk, "filler"), "a");
  const takeFreeBlocks = () => {
    try {
      for (;;) writeSync(descriptor, block);
    } catch (error) {
      expect(error.code).toBe("ENOSPC");
    }
  };
  takeFreeBlocks();
  const writer = setInterval(takeFreeBlocks, 100);
  atEnd(() => clearInterval(writer));
  return () => {
    clearInterval(writer);
    closeSync(descriptor);
    for (const name of ["bulk", "filler"]) rmSync(join(disk, name));
  };
}

test.each([
  ["ext4", 3, 64, ["-m", "0", "-b", "4096"]],
  ["xfs", 1, 300, []],
])(
  "while a program keeps %s full, %i members go on renewing 100 leases, and then serving reads",
  async (type, nodes, usualMegabytes, flags) => {
    const megabytes = isThorough ? 1024 : usualMegabytes;
    const disks = await Promise.all(
      Array.from({ length: nodes }, () => mountImage(type, megabytes, ...flags)),
    );
    await using cluster = await Cluster.start({
      nodes,
      dataDir: (index) => join(disks[index], "data"),
      timings: {},
    });
    const client = cluster.client(patient);
    const ttlMs = isThorough ? 10_000 : 3_600_000;
    const leases = await Promise.all(Array.from({ length: 100 }, () => client.leases.grant({ ttlMs })));
    const revision = await client.put("held", "yes", { lease: leases[0] });
    const filled = Promise.all(disks.map(keepFull));
    // On 1 GB, each holder renews every third of the TTL for ten minutes. A smaller disk gets its part, without pauses.
    const beganMs = performance.now();
    for (let count = 0; count < (18_000 * megabytes) / 1024; count++) {
      await (isThorough ? Bun.sleep(beganMs + (count * 100) / 3 - performance.now()) : filled);
      expect(await client.leases.renew(leases[count % 100])).toBe(ttlMs);
    }
    await expect(client.put("new", value)).rejects.toMatchObject({ code: "ErrQuota" });

    const quick = { timeoutMs: 2000 };
    const fillLog = async () => {
      // The holders go on renewing meanwhile, because filling 8 MiB outlasts their leases.
      const untilMs = performance.now() + 2000;
      while (performance.now() < untilMs && (await sendLargeUpkeep(client, 5_000, quick)))
        await Bun.sleep(20);
      await Promise.allSettled(leases.map((lease) => client.leases.renew(lease, quick)));
      return (await cluster.status()).some(({ disk }) => disk?.waits === "log");
    };
    await until("a log is full", fillLog, 900_000);
    // This outlasts `diskStall`, after which a leader whose write hangs steps down, and with SLOW the leases.
    await Bun.sleep(isThorough ? 20_000 : 6_000);
    expect(await client.get("held")).toBe("yes");
    using watch = client.watch({ key: "held", from: revision });
    expect((await watch[Symbol.asyncIterator]().next()).value.revision).toBe(revision);
    for (const end of await filled) end();
    await untilItWrites(client);
    expect(await client.get("held")).toBe("yes");
    await until("there are spare segments again", () =>
      disks.every((disk) => existsSync(join(disk, "data/log", spareName))),
    );
  },
  1_800_000,
);

test.each([1, 2, 3, 4, 5])(
  "a log of %i segments goes on in its spare segment on a full xfs",
  async (count) => {
    const disk = await mountImage("xfs", 300);
    const directory = join(disk, "log");
    mkdirSync(directory);
    const names = Array.from({ length: count + 1 }, (_, at) => join(directory, segmentName(at + 1, at + 1)));
    for (const path of names.slice(0, -1)) writeFileSync(path, "");
    const spare = new SpareSegment(new BunDisk(), directory);
    expect(spare.allocate(mebibyte)).toBe(true);
    const end = await keepFull(disk);
    const { path } = spare.take();
    writeFileSync(path, value, { flag: "r+" });
    renameSync(path, names.at(-1));
    end();
    expect(readFileSync(names.at(-1))).toEqual(value);
  },
);

test("root writes into the blocks that ext4 keeps for it, is warned, and still has a way out when they are used up", async () => {
  const disk = await mountImage("ext4", 128, "-m", "25", "-b", "4096");
  const { bavail, bsize } = statfsSync(disk);
  await $`fallocate -l ${bavail * bsize} ${disk}/bulk`;
  await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
  const client = cluster.client(patient);
  await client.put("first", value);
  const [{ conditions, disk: found }] = await cluster.status();
  expect([conditions.map(({ code }) => code), found.fileSystems[0].freeBytes]).toEqual([["DiskLow"], 0]);
  await fill(client, 16 * mebibyte);
  await client.deleteRange({ prefix: "k/" });
  await client.compact();
  await untilItWrites(client);
});

test("a server on a volume that ext4 has made read-only may be started again, and is not told to chown", async () => {
  const disk = await mountImage("ext4", 64, "-e", "remount-ro");
  await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
  await cluster.kill9(0);
  const device = (await $`findmnt --noheadings --output SOURCE ${disk}`.text()).trim();
  writeFileSync(`/sys/fs/ext4/${basename(device)}/trigger_fs_error`, "test");
  cluster.restart(0);
  expect(await cluster.servers[0].ended()).toBe(3);
  expect(cluster.logOf(0)).toMatch(/read-only.*mount it for writing/);
  expect(cluster.logOf(0)).not.toContain("chown");
});

// btrfs copies on write, and only estimates its free space.
test.if(isThorough)(
  "a member fills btrfs again and again, and a deletion frees it, also after a restart",
  async () => {
    const disk = await mountImage("btrfs", 256);
    const { bavail, bsize } = statfsSync(disk);
    await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data"), timings: {} });
    const client = cluster.client(patient);
    for (let round = 0; round < 3; round++) {
      const keys = await fill(client, (bavail * bsize) / 2);
      if (round === 1) {
        await cluster.stop(0);
        cluster.restart(0);
      }
      const found = await Array.fromAsync(client.scan({ prefix: "k/" }), ({ keyText }) => keyText);
      expect(found).toEqual(expect.arrayContaining(keys));
      await client.deleteRange({ prefix: "k/" });
      await client.compact();
      await untilItWrites(client);
    }
  },
);
