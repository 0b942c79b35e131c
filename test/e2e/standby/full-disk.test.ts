// Goal: a full disk holds a standby up, but neither halts it nor harms its source.
import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { sendLargeUpkeep } from "../../faults/sim/large-upkeep.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs, resizeTmpfs } from "../../support/processes/tmpfs.ts";
import { until } from "../../support/wait.ts";
import { fill, takeAllBlocks } from "../disks/filling.ts";
import { awaitFollowing, patient, recordsOf, Sites } from "./sites.ts";

afterAll(cleanUp);

function sitesOnEqualDisks(): Sites {
  const [ofSource, ofStandby] = [0, 1].map(() => mountTmpfs("16m")!);
  return new Sites({ dataDir: () => join(ofSource, "data") }, { dataDir: () => join(ofStandby, "data") });
}

test.if(canMount)(
  "a standby with a full disk serves stale reads, and follows again on a larger one",
  async () => {
    const disk = mountTmpfs("16m")!;
    await using sites = new Sites({}, { dataDir: () => join(disk, "data") });
    const { standby } = sites;
    const { atSource, atStandby } = await sites.start();
    for (let number = 0; number < 200; number++)
      await atSource.put(`k/${number}`, randomBytes(50_000).toHex());
    await standby.awaitStatus("a full disk", ([node]) =>
      node.conditions?.some(({ code }) => code === "DiskFull"),
    );
    expect(await standby.cli(["get", "seeded", "--stale"])).toMatchObject({ code: 0, stdout: "1\n" });
    expect(resizeTmpfs(disk, "128m")).toBe(true);
    await awaitFollowing(standby);
    expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
    expect(standby.servers[0].isRunning).toBe(true);
  },
);

test.if(canMount)(
  "a source and its standby fill equal disks, and a deletion at the source frees both",
  async () => {
    await using sites = sitesOnEqualDisks();
    const { atSource, atStandby } = await sites.start();
    await fill(atSource, 9 * 2 ** 20);
    await awaitFollowing(sites.standby);
    await atSource.deleteRange({ prefix: "k/" });
    await atSource.compact();
    await fill(atSource, 9 * 2 ** 20);
    await awaitFollowing(sites.standby);
    expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
  },
);

test.if(canMount)(
  "a full standby that has missed a compaction and a refill of its source frees its disk, and catches up",
  async () => {
    await using sites = sitesOnEqualDisks();
    const { atSource, atStandby } = await sites.start();
    await fill(atSource, 9 * 2 ** 20);
    await atSource.deleteRange({ prefix: "k/" });
    await awaitFollowing(sites.standby);
    await sites.standby.servers[0].stop();
    await atSource.compact();
    await fill(atSource, 9 * 2 ** 20);
    sites.standby.servers[0].start();
    await awaitFollowing(sites.standby);
    expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
  },
);

test.if(canMount)(
  "a source that only serves reads, because its log is full, does not prevent a failover",
  async () => {
    const disk = mountTmpfs("8m")!;
    await using sites = new Sites({ dataDir: () => join(disk, "data") }, {});
    const { atSource, atStandby } = await sites.start();
    await until("the log is full", async () => {
      takeAllBlocks(disk);
      while (await sendLargeUpkeep(atSource, 15_000, { timeoutMs: 1000 }));
      return (await sites.source.status())[0].disk?.waits === "log";
    });
    await until("the standby is promoted", async () => {
      takeAllBlocks(disk);
      return (
        (await sites.standby.cli(["standby", "promote", "--yes", "--force", "--failover"], patient)).code ===
        0
      );
    });
    await atStandby.put("new", "value");
    expect(await atSource.get("seeded")).toBe("1");
  },
);
