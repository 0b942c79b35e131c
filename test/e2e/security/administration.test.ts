// Goal: an administrator learns what a restore takes back, and who a deleted user was.
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { TestCa } from "../../support/certificates.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { awaitSaved } from "../backups/saved.ts";

afterAll(cleanUp);

const password = "secret";
const as = (user: string) => ({ env: { KVRAFT_USER: user, KVRAFT_PASSWORD: password } });

/** Enables authentication, and returns a client of root. Alice may use the prefix `shop/`. */
async function addTeam(cluster: Cluster) {
  const client = cluster.client({ timeoutMs: 60_000, user: "root", password });
  for (const user of ["root", "alice"]) await client.users.add(user, password);
  await client.users.grant("root", "admin");
  await client.roles.add("shop");
  await client.roles.grant("shop", "readwrite", { prefix: "shop/" });
  await client.users.grant("alice", "shop");
  await client.auth.enable();
  return client;
}

test("each way to restore says whether authentication is enabled, and names the users", async () => {
  const [to, files] = [temporaryDirectory(), temporaryDirectory()];
  const keyFile = `${files}/backup.key`;
  await kvraft(["snapshot", "keygen", keyFile]);
  await using cluster = await Cluster.start({ nodes: 1, backup: { to, continuous: "100ms", keyFile } });
  const anybody = cluster.client({ timeoutMs: 60_000 });
  const early = await anybody.put("a", "1");
  await awaitSaved(anybody, early);
  await awaitSaved(anybody, await anybody.put("a", "2"));
  const root = await addTeam(cluster);
  await awaitSaved(root, await root.put("a", "3"));
  for (const words of [
    ["plain"],
    ["encrypted", "--backup-key", keyFile],
    ["etcd", "--format=etcd", "--force"],
  ]) {
    const saved = await cluster.cli(["snapshot", "save", ...words, "--timeout=60s"], as("root"));
    expect(saved.code, saved.stderr).toBe(0);
  }

  await using next = new Cluster({ nodes: 1 });
  const said = async (...words: string[]) =>
    (await cluster.cli(["snapshot", ...words, "--backup-key", keyFile])).stderr.match(/^authentication.*/gm);
  const restored = (from: string, ...flags: string[]) =>
    said("restore", from, next.servers[0].configPath, ...flags);
  const withTeam = [expect.stringMatching(/^authentication is enabled .*: "alice", "root"$/)];
  for (const file of ["plain", "encrypted", "etcd"]) expect(await restored(file), file).toEqual(withTeam);
  expect(await restored(to, "--to=latest")).toEqual(withTeam);
  const open = [expect.stringMatching(/^authentication is disabled .*; it has no users$/)];
  expect(await said("convert", to, "early.db", "--format=etcd", `--to=${early}`)).toEqual(open);
  expect(await restored(to, `--to=${early}`)).toEqual(open);

  next.servers[0].start();
  await next.awaitLeader();
  expect(await next.cli(["status"], as("root"))).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^kvraft: warning: .* authentication is disabled/),
  });
});

test("the audit log has the id by which the history names a deleted user, and one refusal for a refused list", async () => {
  const auditLog = `${temporaryDirectory()}/audit.log`;
  await using cluster = await Cluster.start({ nodes: 1, settings: { auditLog } });
  const root = await addTeam(cluster);
  const run = (user: string, ...words: string[]) => cluster.cli([...words, "--timeout=60s"], as(user));
  await run("alice", "put", "shop/a", "1");
  expect(await run("alice", "list")).toMatchObject({
    code: 4,
    stderr: expect.stringContaining("--prefix shop/"),
  });
  await root.users.delete("alice");
  const targetId = Number(/id:(\d+)/.exec((await run("root", "history", "shop/a", "--long")).stdout)[1]);
  await until("the deletion is audited", () => /delete-user.*\n/.test(readFileSync(auditLog, "utf8")));
  const records = Bun.JSONL.parse(readFileSync(auditLog, "utf8"));
  expect(records.filter((record) => record.targetId === targetId)).toMatchObject(
    ["add-user", "grant-role", "delete-user"].map((change) => ({ change, name: "alice" })),
  );
  expect(records.filter(({ event, user }) => event === "refusal" && user === "alice")).toMatchObject([
    { request: "page" },
  ]);
});

test("status takes a certificate for a login only if it names a user", async () => {
  const ca = await TestCa.make(temporaryDirectory());
  await using cluster = await Cluster.start({ nodes: 1, tls: await ca.server() });
  const { cert, key } = await ca.client("root");
  const flags = ["-e", cluster.endpoints, "--cacert", ca.ca, "--cert", cert, "--key", key, "--timeout=60s"];
  const run = (...words: string[]) => kvraft([...flags, ...words]);

  const quiet = { code: 0, stderr: "" };
  expect(await run("status")).toMatchObject(quiet);
  expect(JSON.parse((await run("auth", "status", "-o", "json")).stdout).enabled).toBe(false);
  await run("user", "add", "root", "--no-password");
  await run("user", "grant", "root", "admin");
  expect((await run("status")).stderr).toContain("authentication is disabled");
  await run("auth", "enable");
  expect(await run("status")).toMatchObject(quiet);
});
