import { afterAll, expect, test } from "bun:test";
import { statSync } from "node:fs";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { etcdctl, etcdRelease, etcdutlRestore, newPath } from "./etcd-snapshots.ts";
import { outputOf } from "./programs.ts";

afterAll(cleanUp);

async function peakBytesOf(...words) {
  const child = track(Bun.spawn([binary, "snapshot", ...words], { stdout: "ignore" }));
  expect(await child.exited).toBe(0);
  return child.resourceUsage().maxRSS;
}

test.if(process.env.SLOW === "1")(
  "300 MB of keys go to etcd's format and back in less memory than they have",
  async () => {
    const count = 600_000;
    await using cluster = await Cluster.start({ nodes: 1, etcd: { snapshotFormat: "etcd" }, timings: {} });
    const client = cluster.client({ timeoutMs: 60_000 });
    for (let from = 0; from < count; from += 1000)
      await client.batch(
        Array.from({ length: 1000 }, (_, at) => ({
          type: "put",
          key: `${((from + at) * 7919) % count}`.padEnd(500, "k"),
          value: "v",
        })),
      );
    const [saved, sent] = [newPath(), newPath()];
    const peaks = [
      await peakBytesOf("save", saved, "--format", "etcd", "-e", cluster.endpoints, "--timeout", "60s"),
      await peakBytesOf("inspect", saved),
    ];
    let [isSent, slowestMs] = [false, 0];
    const sending = etcdctl(cluster.etcdUrls[0], `snapshot save ${sent}`).finally(() => {
      isSent = true;
    });
    for (; !isSent; await Bun.sleep(20)) {
      const startMs = performance.now();
      await client.get("");
      slowestMs = Math.max(slowestMs, performance.now() - startMs);
    }
    await sending;
    console.log(
      `${statSync(saved).size} bytes; peaks of memory: ${peaks}; slowest get beside the call: ${Math.round(slowestMs)} ms`,
    );
    for (const peak of peaks) expect(peak).toBeWithin(10e6, 250e6);
    const status = await outputOf([(await etcdRelease()).etcdutl, "snapshot", "status", sent, "-w", "json"]);
    expect(JSON.parse(status).totalKey).toBe(count);

    await using back = new Cluster({ nodes: 1, etcd: { importDataDir: true } });
    await etcdutlRestore(sent, back.dataDir(0));
    back.restart(0);
    await until("the import has begun", () => back.logOf(0).includes("importing"));
    expect(await back.stop(0)).toBe(0);
    expect(back.logOf(0)).not.toContain("imported");
    back.restart(0);
    await back.awaitLeader(600_000);

    expect(
      await etcdctl(back.etcdUrls[0], "get --prefix  --count-only -w fields --command-timeout=60s"),
    ).toContain(`"Count" : ${count}`);
  },
  1_800_000,
);
