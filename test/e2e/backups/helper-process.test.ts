// Goal: when memory runs out, the kernel chooses a helper process, whose work is tried again.
import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

afterAll(cleanUp);

/** Returns the text of a file below /proc, or nothing if its process has ended. */
function procText(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, "latin1").trim();
  } catch {
    return "";
  }
}

test.if(process.platform === "linux")("the kernel kills a helper before its server", async () => {
  const backup = { to: temporaryDirectory(), continuous: "200ms" };
  await using cluster = await Cluster.start({ nodes: 1, backup });
  const { pid } = cluster.servers[0]!;
  const isHelper = (name: string) => procText(`${name}/status`).includes(`\nPPid:\t${pid}\n`);
  await until("a helper has the highest score", () =>
    readdirSync("/proc").some((name) => isHelper(name) && procText(`${name}/oom_score_adj`) === "1000"),
  );
  expect(procText(`${pid}/oom_score_adj`)).toBe(procText("self/oom_score_adj"));
});
