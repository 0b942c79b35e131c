// Goal: a cluster with KVRAFT_SECURE=false on three machines is upgraded, rolls back, and is then secured.
import { afterAll, expect, test } from "bun:test";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { secret, secureMachines, whatStrangerGets } from "../../security/secure-machines.ts";
import { previousRelease, programOf } from "../release-programs.ts";

afterAll(cleanUp);

const old = await programOf(previousRelease);
const common =
  "me: hostname\nservers: [db1, db2, db3]\nlisten: 0.0.0.0:5001\nhttp: 0.0.0.0:8001\netcd: 0.0.0.0:2379\n";
const ownFiles = ["ca.crt", "db1.crt", "db1.key", "cluster.key"];

test.each([
  { name: "an open cluster", settings: "", variables: "", refusal: "this server is secure" },
  {
    name: "a cluster with its own certificate and passwords",
    settings: "tls: {cert: db1.crt, key: db1.key}\nclusterKey: cluster.key\n",
    variables: "KVRAFT_CACERT=ca.crt KVRAFT_USER=root KVRAFT_PASSWORD=pw",
  },
])("$name loses nothing", async ({ settings, variables, refusal }) => {
  const { db1, db2, db3, stranger, servers, copy } = await secureMachines();
  await db1.run(`${old} cert ca --dir .; ${old} cert server db1 db2 db3 --dir .; ${old} cert key --dir .`);
  for (const other of [db2, db3, stranger]) copy(db1, other, ...(other === stranger ? ["ca.crt"] : ownFiles));
  for (const server of servers) server.write("kvraft.yml", common + settings);
  // The application keeps its release and its settings.
  const application = (words, more = variables) =>
    stranger.run(`env ${more} ${old} -e db1,db2,db3 --timeout 60s ${words}`);
  for (const server of servers) await server.run("export KVRAFT_SECURE=false");
  await Promise.all(servers.map((server) => server.start("kvraft.yml", old)));
  await application("health --wait 60s", variables.split(" ")[0]);
  for (const words of [
    "user add root <<< pw",
    "user grant root admin",
    ...(variables ? ["auth enable"] : []),
  ])
    expect(await application(words, variables.split(" ")[0])).toEndWith("OK\n");
  await application(`put secret ${secret}`);
  expect(await db1.run("env -u KVRAFT_SECURE kvraft server --check-config kvraft.yml")).toMatch(
    /^kvraft: Cannot start.* KVRAFT_SECURE=false\n/s,
  );

  let count = 0;
  for (const program of [binary, old, binary])
    for (const server of servers) {
      await server.stop();
      expect(await application(`put written/${count++} 1`)).toBe("OK\n");
      await server.start("kvraft.yml", program);
      expect(await application("health --wait 60s")).toContain("healthy: 3 of 3");
      if (variables) expect(await application("get secret", "KVRAFT_CACERT=ca.crt")).not.toContain(secret);
    }

  // The steps of "Secure a running cluster".
  await application("put --ttl 1h leased 1");
  const state = (run) =>
    run("export -").then(
      async (keys) => keys.replace(/"ttl\w*":[^,}]*/g, "") + (await run("history secret")),
    );
  const before = await state(application);
  for (const server of servers) {
    server.write("copy.yml", `${common}${settings || "clusterKey: cluster.key\n"}secure: true\n`);
    expect(await server.run("unset KVRAFT_SECURE; kvraft server --check-config copy.yml")).toBe("OK\n");
  }
  if (!variables) {
    await db1.run("kvraft cert export -c copy.yml > ca.crt");
    copy(db1, stranger, "ca.crt");
  }
  for (const server of servers) await server.stop();
  await Promise.all(servers.map((server) => server.start("copy.yml")));
  expect(await db1.run("kvraft -c copy.yml health --wait 60s")).toContain("healthy: 3 of 3");
  const loggedIn = (words) => application(words, "KVRAFT_CACERT=ca.crt KVRAFT_USER=root KVRAFT_PASSWORD=pw");
  expect(await state(loggedIn)).toBe(before);
  expect(await loggedIn("list written/ --count")).toBe(`${count}\n`);
  if (refusal) expect(await application("get secret --timeout 1s")).toContain(refusal);
  expect(await whatStrangerGets(stranger)).toEqual([]);
});
