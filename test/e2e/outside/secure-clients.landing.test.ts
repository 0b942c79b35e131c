// Goal: with the URL of `user add --url`, or with its password and `cert export`, each usual client uses a secure cluster.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { installPythonPackages } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { Project } from "../package/project.ts";
import { runtimes } from "../package/run.ts";
import { secureMachines } from "../security/secure-machines.ts";
import { deno } from "./deno.ts";
import { goProgram } from "./programs.ts";

afterAll(cleanUp);

const project = new Project();
let application;
let password: string;

beforeAll(async () => {
  const [{ db1, db2, db3, stranger, servers, copy }] = await Promise.all([
    secureMachines(),
    project.installClient(),
  ]);
  await db1.run("kvraft init --servers db1,db2,db3 --http 0.0.0.0:8001 --etcd 0.0.0.0:2379 --yes");
  for (const other of [db2, db3]) copy(db1, other, "kvraft.yml", "cluster.key");
  await Promise.all(servers.map((server) => server.start()));
  const url = (await db1.run("kvraft user add shop --prefix shop/ --url --timeout 60s")).trim();
  await db2.run("kvraft put shop/tea 3; kvraft health --wait 60s; kvraft cert export > ca.crt");
  copy(db2, stranger, "ca.crt");
  await stranger.run(`export KVRAFT_URL='${url}' DENO_NO_UPDATE_CHECK=1 NO_COLOR=1`);
  [application, password] = [stranger, /:(\w+)@/.exec(url)[1]];
});

test.each(Object.entries({ "Node.js": [runtimes.node], Bun: [runtimes.bun], Deno: deno }))(
  "the library on %s takes the URL as a variable and as an argument",
  async (_, command) => {
    const program = project.write(
      "shop.js",
      `import { makeKVClient, makeKVClientFromEnv } from "kvraft-client";
      for (const client of [makeKVClientFromEnv({ timeoutMs: 60_000 }), makeKVClient(process.env.KVRAFT_URL, { timeoutMs: 60_000 })]) {
        await client.put("shop/coffee", "4");
        console.log(await client.get("shop/tea"), await client.get("other").catch(({ code }) => code));
        await client.close();
      }`,
    );
    expect(await application.run(`(cd '${project.directory}'; ${command.join(" ")} ${program})`)).toBe(
      "3 ErrPermission\n".repeat(2),
    );
  },
);

test.each([5001, 2379])("on port %d, etcdctl reads the user's prefix, and nothing else", async (port) => {
  const etcdctl = `${await goProgram("etcdctl")} --cacert ca.crt --user shop:${password} \\
    --endpoints https://db1:${port},https://db2:${port} --dial-timeout 60s --command-timeout 60s`;
  expect(await application.run(`${etcdctl} get shop/tea`)).toBe("shop/tea\n3\n");
  expect(await application.run(`${etcdctl} get other`)).toContain("permission denied");
});

test("Python verifies the server strictly", async () => {
  application.write(
    "shop.py",
    `import ssl, requests, urllib.request
context = ssl.create_default_context(cafile="ca.crt")
context.verify_flags |= ssl.VERIFY_X509_STRICT
print(urllib.request.urlopen("https://db3:8001/livez", context=context).status)
print(requests.get("https://db3:5001/v1/kv/shop/tea", auth=("shop", "${password}"), verify="ca.crt").text)
`,
  );
  const python = join(await installPythonPackages("requests==2.34.2"), "python");
  expect(await application.run(`${python} shop.py`)).toBe("200\n3\n");
});
