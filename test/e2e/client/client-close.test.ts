import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { hangMs } from "../../support/wait.ts";
import { bundle } from "../bundle.ts";

// Goal: every call before or after `close` ends at once, so that the process can end.

const calls = ["get", "put", "delete", "status", "members", "snapshot", "transfer"];
let program: string;
let cluster: Cluster;

beforeAll(async () => {
  program = await bundle(join(import.meta.dir, "../programs/close-client.ts"));
  cluster = await Cluster.start({});
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Runs the program. Returns its output. */
async function run(ports: readonly number[], call: string, when: string): Promise<string> {
  const child = track(
    Bun.spawn([process.execPath, program, ports.join(","), call, when], {
      stdout: "pipe",
      stderr: "inherit",
    }),
  );
  const timer = setTimeout(() => child.kill("SIGKILL"), hangMs);
  const said = (await new Response(child.stdout).text()).trim();
  const status = await child.exited;
  clearTimeout(timer);
  return status === 0 ? said : `status ${status}, after ${said}`;
}

test("a call after close() fails with the code Closed, and the process ends", async () => {
  for (const call of calls) {
    const said = await run(cluster.ports, call, "before");
    expect([call, said]).toEqual([call, "not-done/Closed"]);
  }
});

test("close() ends pending calls at once, also when the servers are gone or stopped", async () => {
  const gone = freePorts(2);
  for (const index of [0, 1, 2]) cluster.pause(index);
  try {
    for (const ports of [cluster.ports, gone])
      for (const call of calls) {
        const said = await run(ports, call, "during");
        expect(said, call).toMatch(/^(not-done|unknown)\/Closed$/);
      }
  } finally {
    for (const index of [0, 1, 2]) cluster.resume(index);
  }
  for (const call of calls) {
    const said = await run(cluster.ports, call, "after");
    expect(said, call).toMatch(/^(done|(not-done|unknown)\/Closed)$/);
  }
});
