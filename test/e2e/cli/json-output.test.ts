import { afterAll, expect, test } from "bun:test";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";

// test/unit/cli/output.real.test.ts has the errors, and the commands for keys.

afterAll(cleanUp);

test("with -o json, the commands for health, leases, users, certificates and backups print only JSON", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  for (const line of [
    ...["health", "lease grant 1m", "lease list", "init - --servers a,b,c --me a --data-dir new"],
    ...["role add r", "role list", "user add u --no-password", "user grant u r", "user list", "user show u"],
    ...["auth status", "cert ca", "cert server db1", "cert client u", "cert revoke certs/u.crt", "cert key"],
    ...["snapshot save backup", "snapshot inspect backup"],
  ]) {
    const { code, stdout, stderr } = await cluster.cli([...line.split(" "), "-o", "json"]);
    expect([code, stdout.length > 0], `${line}: ${stderr}`).toEqual([0, true]);
    for (const text of (stdout + stderr).trimEnd().split("\n")) expect(JSON.parse(text), line).toBeObject();
  }
});

async function failureOf(line: string, port: number, timeout: string) {
  const flags = ["-e", `127.0.0.1:${port}`, "--timeout", timeout, "-o", "json"];
  const { code, stderr } = await kvraft([...flags, ...line.split(" ")]);
  return { status: code, ...JSON.parse(stderr.trimEnd().split("\n").at(-1)!).error };
}

test.each(["get a", "put a 1", "list", "watch a", "lease grant 1m", "member list", "lock a -- true"])(
  "%s has the code Unreachable if it reaches no server",
  async (line) => {
    expect(await failureOf(line, freePorts(1)[0]!, "200ms")).toMatchObject({
      status: 3,
      code: "Unreachable",
      outcome: "not-done",
    });
  },
);

test("a server that is reached and does not answer gives the code Deadline", async () => {
  using silent = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  expect(await failureOf("get a", silent.port, "2s")).toMatchObject({ status: 3, code: "Deadline" });
});
