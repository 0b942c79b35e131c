import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { Project } from "../package/project.ts";

const name = `node-linux-${process.arch}`;
const directory = await installOnce("npm-node-18.20.8", (prefix) =>
  runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", prefix, `${name}@18.20.8`),
);
afterAll(cleanUp);

test("on Node.js 18, each way to a client names the version that it needs", async () => {
  const project = new Project();
  await project.installClient();
  project.write("client.yml", "servers: [127.0.0.1:1]");
  const calls = [
    'makeKVClient("127.0.0.1:1").get("a")',
    'makeKVClientFromEnv().get("a")',
    'getClientEnds("client.yml")',
    'tryConnect("127.0.0.1:1")',
  ];
  const lines = calls.map(
    (call) => `try { await kvraft.${call}; } catch (error) { console.log(String(error)); }`,
  );
  for (const load of ["import", "require"]) {
    const source = `(async () => { const kvraft = await ${load}("kvraft-client"); ${lines.join("\n")} })();`;
    const node = join(directory, "node_modules", name, "bin/node");
    expect(
      await project.run("env", "KVRAFT_ENDPOINTS=127.0.0.1:1", node, project.write("old.cjs", source)),
    ).toBe(
      "Error: Cannot use kvraft's client on Node.js 18.20.8: it needs Node.js 26 or later; upgrade Node.js\n".repeat(
        4,
      ),
    );
  }
});
