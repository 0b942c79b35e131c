import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { installJava, installPythonPackages } from "../../support/processes/install.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { startWithHttp } from "../http-cluster.ts";

// Goal: the Python clients that two generators make from /openapi.json put, get, list, and use a transaction, a lease and a lock.

afterAll(cleanUp);

// The wheel of openapi-generator-cli has the jar in it. Its clients need the last two packages.
const programs = await installPythonPackages(
  "openapi-generator-cli==7.29.0",
  "openapi-python-client==0.29.1",
  "urllib3",
  "python-dateutil",
);
const java = await installJava();

test.each([
  [
    "with_openapi_generator.py",
    "openapi-generator-cli generate -g python -i openapi.json -o . --package-name kvraft",
  ],
  [
    "with_openapi_python_client.py",
    "openapi-python-client generate --path openapi.json --meta none --output-path kvraft",
  ],
])("a generated client works: %s", async (script, generate) => {
  await using cluster = new Cluster({ nodes: 1 });
  const [url] = await startWithHttp(cluster);
  await Bun.write(join(cluster.directory, "openapi.json"), await (await fetch(`${url}/openapi.json`)).text());
  const run = async (...command: string[]) => {
    const env = { ...java, PATH: `${programs}:${java["PATH"]}`, PYTHONPATH: cluster.directory };
    const child = track(Bun.spawn(command, { cwd: cluster.directory, env, stdout: "pipe", stderr: "pipe" }));
    const [stdout, stderr, status] = await Promise.all([
      child.stdout.text(),
      child.stderr.text(),
      child.exited,
    ]);
    expect(status, stdout + stderr).toBe(0);
    return stdout;
  };
  await run(...generate.split(" "));
  expect(await run("python", join(import.meta.dir, "generated-clients", script), url!)).toBe(
    "1\nthen 2\na=2 n=9223372036854775807\n1 600000\nTrue 3\nn\n",
  );
});
