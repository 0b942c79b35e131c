/** The clients behind real HAProxy, and the Python client in real Gunicorn. */
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { installPythonPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { pythonSource } from "../contract/drivers.ts";
import { Stage } from "../contract/stage.ts";
import { startHaproxy } from "./etcd-proxies.ts";
import { background } from "./programs.ts";

afterAll(cleanUp);

const programs = await installPythonPackages(
  "gunicorn==27.0.1",
  "gevent==26.9.0",
  "httptools==0.9.0",
  "packaging",
);

test("behind HAProxy, the death of each of five hidden members fails no call and ends no lock", async () => {
  await using stage = await Stage.start(5);
  const members = stage.ports.map((port) => `127.0.0.1:${port}`);
  await using haproxy = await startHaproxy(members, "tcp");
  stage.setMode("silent");
  await stage.connect(10_000, [{ port: Number(haproxy.address.split(":")[1]) }]);
  const locks = await stage.each((driver) => driver.call("lock", driver.own("lock"), 10_000));
  for (const at of members.keys()) {
    await stage.cluster.kill9(at);
    await stage.each(async (driver) => expect(await driver.call("increment", driver.own("n"))).toBe(at + 1));
    stage.cluster.restart(at);
    await until(
      "the member is back",
      async () => (await stage.cluster.cli(["-e", members[at]!, "get", "--stale", "none"])).code === 1,
    );
  }
  await stage.each(async (driver, at) => expect(await driver.call<boolean>("isLost", locks[at])).toBe(false));
});

const application = `
import time
import kvraft

db = kvraft.connect(timeout=60)
db.put("turns", "")

def app(request, start):
    with db.lock("job") as lock:
        db.modify("turns", lambda turns: turns + b"(")
        # Only a worker that goes on with its other requests can fill the queue.
        while request["PATH_INFO"] == "/first" and len(list(db.scan(prefix="job/"))) < 4:
            time.sleep(0.01)
        db.modify("turns", lambda turns: turns + b")")
    start("200 OK", [])
    return [b"done"]
`;

test("a gevent worker of Gunicorn serves requests in turn with a client from before its fork and its patch", async () => {
  await using stage = await Stage.start(1, {}, []);
  const [directory, address] = [temporaryDirectory(), `127.0.0.1:${freePorts(1)[0]}`];
  await Bun.write(join(directory, "app.py"), application);
  const flags = [
    "--preload",
    "-k",
    "gevent",
    "-w",
    "1",
    "-b",
    address,
    "--chdir",
    directory,
    "--no-control-socket",
  ];
  const env = { KVRAFT_URL: await stage.url(), PYTHONPATH: pythonSource, PYTHONDONTWRITEBYTECODE: "1" };
  const gunicorn = background([`${programs}/gunicorn`, ...flags, "app:app"], { env });
  // SIGKILL would leave the worker behind.
  await using _end = { [Symbol.asyncDispose]: () => gunicorn.kill("SIGINT") };
  const ask = async (path: string) => (await fetch(`http://${address}${path}`)).text();
  expect(await until("an answer", () => ask("/").catch(() => undefined))).toBe("done");
  const first = ask("/first");
  await until("the first holder", async () => (await stage.admin.count({ prefix: "job/" })) === 1);
  expect(await Promise.all([first, ask("/"), ask("/"), ask("/")])).toEqual(Array(4).fill("done"));
  expect(await stage.admin.get("turns")).toBe("()".repeat(5));
});
