import { afterAll, expect, test } from "bun:test";
import { cleanUp, track } from "../../support/processes/processes.ts";

afterAll(cleanUp);

const inOwnNetwork = ["unshare", "--map-root-user", "--net", "--mount"];

test.skipIf(Bun.spawnSync([...inOwnNetwork, "ip", "link"]).exitCode !== 0)(
  "a surplus name for which DNS fails blocks member sync, unless a member's list rules it out",
  async () => {
    const program = `${import.meta.dir}/../programs/sync-with-dns.ts`;
    const child = track(Bun.spawn([...inOwnNetwork, process.execPath, program], { stderr: "inherit" }));
    const blocked = { code: 3, stderr: expect.stringMatching(/DNS fails for .*memberSync: false/) };
    expect(await child.stdout.json()).toEqual({
      silent: blocked,
      failing: blocked,
      noAnswer: blocked,
      noPassword: blocked,
      absent: { code: 0, stderr: expect.stringContaining("no server's host name is known") },
      noKeyYet: { code: 0, stderr: expect.stringContaining("no server's host name is known") },
      healthy: { code: 0, stderr: "" },
      leaderless: { code: 0, stderr: "" },
    });
  },
);
