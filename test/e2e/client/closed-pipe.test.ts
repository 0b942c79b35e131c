import { afterAll, beforeAll, expect, test } from "bun:test";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";

// Goal: a command whose reader has enough ends normally, and says nothing about it.
// Method: each command prints more than a pipe holds, and most of it comes from pages that the client reads ahead.

let cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 60_000 });
  const each = (count, run) => Promise.all(Array.from({ length: count }, (_, at) => run(at)));
  const line = `${"value ".repeat(30)}\n`;
  await each(4000, (at) => client.put(`many/${"folder_".repeat(20)}${at}/key`, line.trim()));
  await each(1000, () => client.put("versions", line.repeat(5)));
  await client.put("large", line.repeat(4000));
  await each(4000, () => client.leases.grant({ ttlMs: 3_600_000 }));
  await client.close();
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

const withStale = [
  "list",
  "list --keys",
  "list --reverse -o json",
  "get large",
  "get --prefix many/",
  "export",
  "export --prefix many/ --format json",
  "export --prefix many/ --format yaml --nested",
  "export --prefix many/ --format env --env-names",
];
const others = [
  "get large versions",
  "history versions",
  "history --prefix many/",
  "watch --from 1",
  "lease list",
  "du many/ -o json",
  "rollback --prefix many/ --to 1 --dry-run",
  "help --all",
  "man",
  "licenses",
  "completion bash",
  "config example",
];

async function piped(command) {
  const child = track(
    Bun.spawn(["bash", "-c", `set -o pipefail; "$0" ${command} | head -1`, binary], {
      stdin: "ignore",
      stdout: "pipe",
      stderr: "pipe",
      cwd: cluster.directory,
      env: cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints }),
    }),
  );
  const [stdout, stderr, code] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  // With --stale, stderr tells the age of the answer.
  return {
    lines: stdout.split("\n").length - 1,
    stderr: stderr.replace(/^.*this answer is at most.*\n/, ""),
    code,
  };
}

test.each([...withStale, ...withStale.map((command) => `${command} --stale`), ...others])(
  "kvraft %s | head -1",
  async (command) => {
    expect(await piped(command)).toEqual({ lines: 1, stderr: "", code: 0 });
  },
);
