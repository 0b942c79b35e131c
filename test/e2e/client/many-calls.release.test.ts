import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";

// Goal: a program may start any number of calls of one client at once. The client completes all of them with little
// memory, because it sends only some of them at a time.

afterAll(cleanUp);

const program = join(import.meta.dir, "../programs/many-calls.ts");
const count = 200_000;

test("one client completes 200,000 gets or puts that start at once, with less than 1 kB of memory for each", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  for (const what of ["get", "put"]) {
    const child = track(
      Bun.spawn([process.execPath, program, cluster.ports.join(","), what, String(count)], {
        stdout: "pipe",
        stderr: "inherit",
      }),
    );
    const { done, failures, bytes } = JSON.parse(await new Response(child.stdout).text());
    expect([what, done, failures]).toEqual([what, count, []]);
    process.stdout.write(`a ${what} that waits takes ${Math.round(bytes / count)} bytes\n`);
    expect(bytes / count).toBeLessThan(1000);
    // The program ends by itself when its client is closed.
    expect(await child.exited).toBe(0);
  }
});
