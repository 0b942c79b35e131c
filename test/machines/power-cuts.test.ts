import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../support/processes/processes.ts";
import { until } from "../support/wait.ts";
import { Guest, withoutSystemd } from "./guest.ts";

afterAll(cleanUp);

/** Small files make flushes, merges and new files of the log frequent. */
const limits =
  "KVRAFT_LIMITS_MEMTABLEBYTES=256KiB KVRAFT_LIMITS_VALUEBYTES=2MiB KVRAFT_LIMITS_SEGMENTBYTES=3MiB";
const start = `ip link set lo up; mount /dev/vdc /mnt
  ${limits} setsid etcd --data-dir /mnt/new/data 2> /run/log &
  until grep -qs 'ready to serve' /run/log; do kill -0 $! || { cat /run/log; exit 1; }; sleep 1; done`;

test.each(["ext4", "xfs"])("power cuts on %s lose no acknowledged write", async (system) => {
  await using guest = await Guest.start(withoutSystemd);
  await guest.run(`mkfs.${system} -q /dev/vdc; ${start}`);
  const acknowledged = [];
  // The first cut comes before the kernel has written the new directories by itself.
  for (const count of [1, 450, 900]) {
    await guest.run(`setsid writer -prefix key/${count} > /dev/ttyS2 &`);
    await until(`${count} writes are acknowledged`, () => guest.printed.length >= count, 600_000);
    await guest.cutPower();
    acknowledged.push(...guest.printed);
    await guest.boot(withoutSystemd);
    const kept = new Set((await guest.run(`${start}; writer -list`)).split("\n"));
    expect(acknowledged.filter((key) => !kept.has(key))).toEqual([]);
  }
});
