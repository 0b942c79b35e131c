// Goal: a full disk holds a standby up, but neither halts it nor harms its source.
import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { cleanUp } from "../processes.ts";
import { canMount, mountTmpfs, resizeTmpfs } from "../tmpfs.ts";
import { awaitFollowing, recordsOf, Sites } from "./sites.ts";

afterAll(cleanUp);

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
