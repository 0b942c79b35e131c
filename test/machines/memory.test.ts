import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../support/processes/processes.ts";
import { Guest, startServer } from "./guest.ts";

afterAll(cleanUp);

/** The limit is two levels above the cgroup of the server. */
const startInSlice = `printf '[Slice]\\nMemoryMax=256M' > /etc/systemd/system/small.slice
  ${startServer("/srv/data", "--slice small-inner.slice")}
  journalctl --sync; journalctl -u server`;

test("under strict overcommit and in a slice of 256 MiB, a server reserves little and takes 300 MB", async () => {
  await using guest = await Guest.start();
  const committed = async () =>
    Number(await guest.run("awk '/Committed_AS/ {print int($2 / 1024)}' /proc/meminfo"));
  await guest.run("sysctl vm.overcommit_memory=2 vm.overcommit_kbytes=6000000");
  const before = await committed();
  // systemd hears READY=1 only from the process that it has started.
  expect(await guest.run(startInSlice)).toContain("memory 0.25GiB");
  const empty = (await committed()) - before;
  expect(await guest.run("writer -bytes 1000000 -callers 3 -count 300 | wc -l")).toBe("300");
  const loaded = (await committed()) - before;
  console.log(`Committed: ${empty} MiB when empty, ${loaded} MiB after the load`);
  expect(empty).toBeLessThan(300);
  expect(loaded).toBeLessThan(800);
  expect(await guest.run("pgrep -cx etcd; grep -w oom_kill /sys/fs/cgroup/small.slice/memory.events")).toBe(
    "1\noom_kill 0",
  );
});

test("a server also finds the limit of its slice with cgroup v1", async () => {
  await using guest = await Guest.start({ kernelFlags: "systemd.unified_cgroup_hierarchy=0" });
  expect(await guest.run(`test -d /sys/fs/cgroup/memory; ${startInSlice}`)).toContain("memory 0.25GiB");
});
