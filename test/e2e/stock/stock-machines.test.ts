// Goal: a server listens where its name leads, on the machines that users have. Fedora is in test/e2e/outside/fedora.landing.test.ts.
import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { cleanUp } from "../../support/processes/processes.ts";
import { followReadmeWithoutMake } from "../manual/readme-reader.ts";
import { shellOn } from "./machine-shell.ts";
import { canMakeMachines, makeMachines, otherMachines, profiles } from "./machines.ts";

afterAll(cleanUp);

const serve = (settings: string) =>
  `printf '${settings}' > cfg.yml; KVRAFT_SECURE=false kvraft server cfg.yml 2> log & until grep -q 'listens on\\| error ' log; do sleep 0.1; done`;
const listeners = "ss -ltnH | awk '{print $4}' | sort | xargs";

describe.skipIf(!canMakeMachines)("on stock machines", () => {
  test.each(["Debian", "Docker", "an empty hosts file", "no IPv6"])(
    "the README works with %s",
    async (name) => {
      const [machine] = await makeMachines(profiles[name], 1);
      await followReadmeWithoutMake(machine.launcher, machine.directory);
    },
  );

  test("localhost has both loopback addresses, also in a list that names one of them, and the log says so", async () => {
    const shell = shellOn((await makeMachines(profiles.Debian, 1))[0]);
    await shell.run(
      serve('servers: [localhost]\\netcd: {listen: ["http://localhost:2379", "http://[::1]:2379"]}'),
    );
    expect(
      await shell.run("kvraft -e '[::1]:5001' put a 1 --timeout 60s; kvraft -e 127.0.0.1:5001 get a"),
    ).toBe("OK\n1\n");
    expect(await shell.run(`export LC_ALL=C; ${listeners}`)).toBe(
      "127.0.0.1:2379 127.0.0.1:5001 [::1]:2379 [::1]:5001\n",
    );
    expect(await shell.run("cat log")).toContain("listens on localhost:5001 (127.0.0.1, ::1);");
  });

  test.each(
    [
      ["etcd: {listen: [localhost:2379, 127.0.0.1:2379]}"],
      ['etcd: {listen: [localhost:2379, 127.0.0.1:2379, "[::1]:2379"]}'],
      ["metrics: {listen: [localhost:2379, 127.0.0.1:2379]}"],
      ["peerListen: [localhost:2379, 127.0.0.1:2379]", "{ip: 127.0.0.1, port: 5001, peerPort: 2379}"],
    ].map(([setting, server = "127.0.0.1"]) => [setting, server]),
  )("%s listens on both loopback addresses", async (setting, server) => {
    const shell = shellOn((await makeMachines(profiles.Debian, 1))[0]);
    await shell.run(serve(`servers: [${server}]\\n${setting}`));
    await shell.run("until grep -q ' ready:\\| error ' log; do sleep 0.1; done");
    expect(await shell.run(`export LC_ALL=C; ${listeners}`), await shell.run("cat log")).toBe(
      "127.0.0.1:2379 127.0.0.1:5001 [::1]:2379\n",
    );
  });

  test.each(["127.0.0.1", "::1"])("localhost does not start beside another database on %s", async (ip) => {
    const shell = shellOn((await makeMachines(profiles.Debian, 1))[0]);
    await shell.run(serve(`servers: [{ip: "${ip}", port: 5001}]\\ndataDir: other`));
    const refusal = await shell.run(
      "echo 'servers: [localhost]' > own.yml; timeout 30 kvraft server own.yml; echo $?",
    );
    expect(refusal).toContain(`Cannot listen on localhost:5001 (${ip}): the port is in use`);
    expect(refusal).toEndWith("\n2\n");
  });

  test("a name is served on those of its addresses that the machine has, and on no other", async () => {
    const hosts = () => "10.9.0.1 web\n10.9.0.77 web\nfd00:9::1 web\n10.9.0.78 gone\n";
    const shell = shellOn((await makeMachines(profiles.Debian, 1, hosts))[0]);
    await shell.run(serve("servers: [web]"));
    expect(await shell.run(`export LC_ALL=C; ${listeners}`)).toBe("10.9.0.1:5001 [fd00:9::1]:5001\n");
    const start = (name: string) =>
      shell.run(
        `echo 'servers: [${name}]' > own.yml; KVRAFT_SECURE=false KVRAFT_DATADIR=own kvraft server own.yml; echo $?`,
      );
    expect(await start("gone")).toMatch(/gone:5001 \(10.9.0.78\): this machine has no such address.*\n3\n$/);
    expect(await start("nowhere")).toMatch(/nowhere:5001: the host is unknown.*\n3\n$/);
  });

  test("a server whose own name is loopback says so, and its remedy forms the cluster", async () => {
    const shells = (await makeMachines(profiles.Debian, 3, otherMachines(3))).map((each) => shellOn(each));
    for (const [at, shell] of shells.entries()) {
      await shell.run(serve("servers: [db1, db2, db3]\\nme: hostname"));
      const log = await shell.run(
        "timeout 30 sh -c 'until grep -q loopback log; do sleep 0.1; done'; cat log",
      );
      expect(log).toContain(`listens on db${at + 1}:5001 (127.0.1.1);`);
      const [, setting] = /leads only to 127.0.1.1, a loopback address; set (listen: "[^"]*")/.exec(log);
      await shell.run(`kill %%; wait; ${serve(`servers: [db1, db2, db3]\\nme: hostname\\n${setting}`)}`);
    }
    expect(await shells[0].run("kvraft health -e db2:5001 --wait 60s")).toStartWith("healthy: 3 of 3");
    expect(await shells[0].run("cat log")).not.toContain("loopback");
  });

  test("init keeps a server named ip6-localhost on that address, and doctor takes its file", async () => {
    const shell = shellOn((await makeMachines(profiles.Debian, 1))[0]);
    expect(await shell.run("kvraft init --servers ip6-localhost --http off --yes")).toContain(
      "on this machine",
    );
    await shell.run("kvraft server kvraft.yml 2> log & server=$!");
    expect(await shell.run(`kvraft -e ip6-localhost put a 1 --timeout 60s; ${listeners}`)).toBe(
      "OK\n[::1]:5001\n",
    );
    expect(await shell.run("kill $server; wait $server; kvraft doctor kvraft.yml; echo $?")).toEndWith(
      '/data/server1" is whole\n0\n',
    );
    await shell.run("head -c 2000000 /dev/zero > large; iconv -t UTF-16 kvraft.yml > wide.yml");
    await shell.run("kvraft snapshot keygen backup.key");
    for (const file of ["data/server1/identity", "large", "backup.key"])
      expect(await shell.run(`kvraft doctor -o json ${file}`)).toContain("NOT_FOUND");
    for (const file of ["wide.yml", "<(cat kvraft.yml)"])
      expect(await shell.run(`kvraft doctor ${file}`)).toEndWith('/data/server1" is whole\n');
    const shared = "echo 'servers: [a:1, b:1]' > shared.yml; kvraft doctor shared.yml --me";
    expect(await shell.run(`${shared} 0`)).toEndWith('"data/server1" is whole\n');
    expect(await shell.run(`${shared} 1`)).toContain('"data/server2": there is no such directory');
    expect(await shell.run("echo 'servers: 7' > wrong.yml; kvraft doctor wrong.yml; echo $?")).toMatch(
      /wrong\.yml.*\n2\n$/s,
    );
  });

  test("two listeners that have only one address between them name each other", async () => {
    const shell = shellOn((await makeMachines(profiles["no IPv6"], 1, () => "127.0.0.1 box\n"))[0]);
    await shell.run(serve("servers: [localhost]\\netcd: {listen: [box:2379, localhost:2379]}"));
    expect(await shell.run("wait; cat log")).toContain(
      "Cannot listen on localhost:2379: this server also listens on box:2379, and both have the address 127.0.0.1",
    );
  });

  test("the files of init form a cluster of names that have only IPv6", async () => {
    const machines = await makeMachines(profiles.Debian, 3, otherMachines(3, "fd00:9::"));
    const shells = machines.map((each) => shellOn(each));
    const key = join(machines[0].directory, "cluster.key");
    for (const [at, shell] of shells.entries())
      await shell.run(`kvraft init --servers db1,db2,db3 --yes ${at === 0 ? "" : `--cluster-key ${key}`}
        kvraft server kvraft.yml 2> log &`);
    expect(await shells[0].run("kvraft health -e db2:5001 --wait 60s")).toStartWith("healthy: 3 of 3");
  });
});
