// Goal: kvraft works where systemd's `myhostname` answers for the machine's own name, before DNS or in its place.
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { followReadmeWithoutMake } from "../manual/readme-reader.ts";
import { root } from "../page-shell.ts";
import { shellOn } from "../stock/machine-shell.ts";
import { makeMachines, profiles } from "../stock/machines.ts";

afterAll(cleanUp);

const { environment } = await installDebianPackages("libnss-myhostname");
const library = `LD_LIBRARY_PATH=${environment.LD_LIBRARY_PATH}`;
const shellsOn = async (count: number) =>
  (await makeMachines(profiles.Fedora, count)).map((machine) => shellOn(machine, library));
const onBun = (code: string) => `'${process.execPath}' -e '${code}'`;
/** Starts a name server on the first machine. `react` is that of `nameServer`. */
const nameServer = (react: string) =>
  `${onBun(`const { nameServer } = await import("${join(root, "test/support/processes/name-server.ts")}");
    await nameServer(${react}, { hostname: "10.9.0.1", port: 53 }); console.log("up");`)} > dns.log &
  until grep -q up dns.log; do sleep 0.1; done`;

test("the README works", async () => {
  const [machine] = await makeMachines(profiles.Fedora, 1);
  await followReadmeWithoutMake([...machine.launcher, "env", library], machine.directory);
});

test("three servers listen where DNS leads, and not on a link-local address", async () => {
  const shells = await shellsOn(3);
  expect(await shells[0].run("getent ahosts db1")).toContain("fe80:");
  await shells[0].run(nameServer('(name) => (/^db\\d$/.test(name) ? "10.9.0." + name[2] : "NXDOMAIN")'));
  for (const shell of shells)
    await shell.run(
      "printf 'servers: [db1, db2, db3]\\nme: hostname\\nsecure: false' > c.yml; kvraft server c.yml 2> log &",
    );
  expect(await shells[1].run("kvraft health -e db1:5001 --wait 60s")).toStartWith("healthy: 3 of 3");
  expect(await shells[0].run("cat log")).toContain("listens on db1:5001 (10.9.0.1);");
});

test("the commands that init prints work for a name that only myhostname knows", async () => {
  const [shell] = await shellsOn(1);
  const steps = await shell.run("kvraft init --servers db1 --yes");
  const [start, status, admit] = steps.match(/kvraft (server|status|user)\b.*/g);
  await shell.run(`${start} 2> log & until grep -q ready: log; do sleep 0.1; done`);
  expect(await shell.run(status)).toContain("leader");
  expect(await shell.run(`KVRAFT_URL=$(${admit}) kvraft put shop/tea 3`)).toBe("OK\n");
});

test("three servers of one machine find each other by a name that only myhostname knows", async () => {
  const [shell] = await shellsOn(1);
  await shell.run(`echo '{servers: [db1:5001, db1:5002, db1:5003], secure: false}' > c.yml
    for me in 0 1 2; do kvraft server c.yml --me $me 2> log$me & done`);
  expect(await shell.run("kvraft health -e db1:5001 --wait 60s")).toStartWith("healthy: 3 of 3");
});

test("a lookup of the system that hangs does not keep the process of a closed client alive", async () => {
  const [shell] = await shellsOn(1);
  // kvraft's own resolver asks for both kinds of address, and is told that there is none. The system's gets no answer, for 150 s.
  await shell.run(nameServer('((left) => () => (left-- > 0 ? "NXDOMAIN" : void console.log("held")))(2)'));
  const program = `const { makeKVClient } = await import("${join(root, "src/client/kv-client.ts")}");
    const client = makeKVClient("elsewhere:5001");
    client.get("key", { timeoutMs: 100_000 }).catch((error) => console.log(error.code));
    while (!(await Bun.file("dns.log").text()).includes("held")) await Bun.sleep(20);
    await client.close();`;
  expect(await shell.run(`RES_OPTIONS='timeout:30 attempts:5' timeout 60 ${onBun(program)}; echo $?`)).toBe(
    "Closed\n0\n",
  );
});
