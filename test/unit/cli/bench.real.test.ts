/** Goal: `kvraft bench` works on a real server with TLS and users, and leaves the database as it was. */
import { afterAll, afterEach, expect, test } from "bun:test";
import { processContext } from "../../../src/cli/main/process-context.ts";
import { makeKVClient } from "../../../src/client/kv-client.ts";
import { host, Stage } from "../../cluster/tls/stage.ts";
import { TestCa } from "../../support/certificates.ts";
import { until } from "../../support/wait.ts";
import { World } from "./world.ts";

const stage = new Stage();
const { ca, cert, key } = await (await TestCa.make(`${stage.directory}/ca`)).server();
const { port } = stage.start({ tls: { cert, key }, limits: { valueBytes: "4KiB" } });
const password = "a long password";
const foreignKeys = ["kvraft-bench/", "kvraft-bench/000000000000", "kvraft-bench/z", "other"];
const first = stage.client(port, { ca });
for (const name of foreignKeys) await first.put(name, "foreign");
await first.roles.add("tester");
await first.roles.grant("tester", "readwrite", { prefix: "kvraft-bench/" });
for (const name of ["root", "tester"]) {
  await first.users.add(name, password);
  await first.users.grant(name, name === "root" ? "admin" : name);
}
await first.auth.enable();
const root = makeKVClient(`${host}:${port}`, { tls: { ca }, user: "root", password, timeoutMs: 60_000 });
const records = () => Array.fromAsync(root.scan(), ({ keyText, modified }) => [keyText, modified]);
const before = await records();

afterEach(async () => expect(await records()).toEqual(before));
afterAll(() => root.close().then(() => stage.close()));

function bench(flags: string, world = new World(), command = "bench") {
  Object.assign(world, { openClient: processContext().openClient });
  world.environment = { KVRAFT_USER: "tester", KVRAFT_PASSWORD: password, KVRAFT_CACERT: ca };
  return world.run(command, "-e", `${host}:${port}`, "--timeout", "60s", ...flags.split(" "));
}

async function revision(): Promise<number> {
  return (await root.status())[0]!.revision!;
}

test("each put and transaction in the report has changed the database", async () => {
  const start = await revision();
  const { status, out, err } = await bench(
    "--mix put,get,scan,txn --clients 128 --connections 2 --key-count 20 --seconds 0.05 -o json",
  );
  expect([status, err]).toEqual([0, ""]);
  const { kinds, operations } = JSON.parse(out);
  const [puts, gets, scans, transactions] = ["put", "get", "scan", "txn"].map((kind) => kinds[kind].requests);
  expect(operations).toBe(puts + gets + scans + transactions);
  // One more write has made the keys, and one has deleted them.
  expect((await revision()) - start).toBe(puts + transactions + 2);
});

test("a terminal shows a live line, and Ctrl-C prints the report and deletes the keys", async () => {
  const world = new World();
  let shown = "";
  Object.assign(world.stderr, { isTerminal: true, write: (text: string) => (shown += text) });
  const running = bench(
    "--mix get --clients 1 --rate 100 --key-count 600 --value-size 3-5 --seconds 1000",
    world,
  );
  await until("a live line", () => /measuring, \d+ of 1000 s: \d+ requests\/s, p99/.test(shown), 100_000);
  const sizes = await Array.fromAsync(root.scan(), ({ value }) => value.length);
  world.interrupt!(130);
  const { status, out } = await running;
  expect([sizes.length, new Set(sizes)]).toEqual([
    600 + foreignKeys.length,
    new Set([3, 4, 5, "foreign".length]),
  ]);
  expect(status).toBe(130);
  expect(out).toMatch(/^\d+ requests\/s.*\nKIND .*\nget .*\nBELOW .*#{40}\n/s);
});

test.each(["--prefix other", "--value-size 1-4200", "--value-size 1-4200 --mix get"])(
  "a refusal ends the run, and leaves no keys: %s",
  async (flags) => {
    expect(await bench(`${flags} --connections 1 --seconds 1000`)).toMatchObject({ status: 4, out: "" });
  },
);

test.each([
  "--clients 0",
  "--connections 65",
  "--seconds 1m",
  "--rate -1",
  "--mix put=0",
  "--mix put,put",
  "--mix set",
  "--value-size 9-1",
  "--value-size 17MiB",
  "--distribution normal",
])("%s is refused", async (flag) => {
  const [name, value] = flag.split(" ");
  expect(await bench(flag)).toMatchObject({
    status: 2,
    err: expect.stringContaining(`${name} found "${value}", wanted`),
  });
});

test("at the prompt, bench opens further connections with the TLS and the user of the prompt", async () => {
  const world = new World();
  world.input = [Buffer.from("bench --clients 2 --key-count 2 --seconds 0.05")];
  const { status, out, err } = await bench("-o json", world, "repl");
  expect([status, err]).toEqual([0, ""]);
  expect(JSON.parse(out).operations).toBeGreaterThan(0);
});
