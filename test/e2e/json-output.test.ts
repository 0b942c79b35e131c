import { afterAll, expect, test } from "bun:test";
import { Cluster } from "./cluster.ts";
import { cleanUp } from "./processes.ts";

// test/unit/cli/output.test.ts has the errors, and the commands for keys.

afterAll(cleanUp);

test("with -o json, the commands for health, leases, users, certificates and backups print only JSON", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  for (const line of [
    ...["health", "lease grant 1m", "lease list", "init - --servers a,b,c --me a"],
    ...["role add r", "role list", "user add u --no-password", "user grant u r", "user list", "user show u"],
    ...["auth status", "cert ca", "cert server db1", "cert client u", "cert revoke certs/u.crt", "cert key"],
    ...["snapshot save backup", "snapshot inspect backup"],
  ]) {
    const { code, stdout, stderr } = await cluster.cli([...line.split(" "), "-o", "json"]);
    expect([code, stdout.length > 0], `${line}: ${stderr}`).toEqual([0, true]);
    for (const text of (stdout + stderr).trimEnd().split("\n")) expect(JSON.parse(text), line).toBeObject();
  }
});
