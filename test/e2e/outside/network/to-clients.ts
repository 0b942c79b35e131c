/** Faults between clients and their server. Each row has a machine with clients of every kind, and all share one cluster. */
import { binary } from "../../../support/processes/binary.ts";
import type { Machine } from "../../stock/machines.ts";
import { background, goProgram } from "../programs.ts";
import { begin, makeLan, type Row, titleOf } from "./faults.ts";
import { base64, type Member, type System, startCluster, within } from "./members.ts";

/** An idle client gets nothing during the fault. A busy one gets events that fill its buffers, and its lock. */
export type ClientRow = Row & { readonly isIdle?: boolean };

const lastValue = "the-last-value!";
/** curl sends TCP keep-alives by default, which Python's requests and many others do not. */
const curl = ["curl", "-sSN", "--noproxy", "*", "--no-keepalive"];
const leaseSeconds = 3600;

interface Wanted {
  readonly key: string;
  readonly lock: string;
  /** The ids of three leases. */
  readonly leases: readonly number[];
}

/** Returns each client's command, and what it prints when it has begun and when it has been served. */
async function clientsOf(system: System, address: string, { key, lock, leases }: Wanted) {
  const etcdctl = [await goProgram("etcdctl"), `--endpoints=${address}:2379`, "--keepalive-time=0"];
  const gateway = (path, body, ...more) => [
    ...[...curl, ...more, `http://${address}:2379/v3/${path}`, "-d", JSON.stringify(body)],
  ];
  const lockOf = (kind) => `${lock}${kind}`;
  const ofEtcd = {
    "Go's watch": [[...etcdctl, "watch", key, "--rev=1"], lastValue],
    "Go's lock": [[...etcdctl, "lock", `--ttl=${leaseSeconds}`, lockOf("go")], lockOf("go")],
    "the gateway's watch": [
      gateway("watch", { create_request: { key: base64(key), start_revision: 1 } }),
      base64(lastValue),
    ],
    "the gateway's lock": [gateway("lock/lock", { name: base64(lockOf("json")), lease: leases[0] }), '"key"'],
    "the gateway's campaign, without keep-alive": [
      gateway("election/campaign", { name: base64(lockOf("once")), lease: leases[1] }, "-HConnection: close"),
      '"key"',
    ],
  };
  if (system === "etcd") return ofEtcd;
  const [kvraft, api] = [[binary, "-e", `${address}:5001`], `http://${address}:8001/v1`];
  const lease = leases[2].toString(16).padStart(16, "0");
  return {
    ...ofEtcd,
    "the HTTP API's watch": [[...curl, `${api}/watch?key=${key}&from=1`], lastValue],
    "the HTTP API's lock": [
      [...curl, "-XPOST", `${api}/locks/${lockOf("http")}?lease=${lease}&wait=1h`],
      "fence",
    ],
    "the library's watch": [[...kvraft, "watch", key, "--from", "1"], lastValue],
    "the library's lock": [
      [...kvraft, "lock", lockOf("native"), "--ttl", "1h", "--", "echo", "granted"],
      "granted",
    ],
  };
}

const lockKinds = { etcd: ["go", "json", "once"], kvraft: ["go", "json", "once", "http", "native"] };

/** Resolves with the clients of each row that have got neither their answer nor an error. */
export async function tryToClients(system: System, rows: readonly ClientRow[], faultMs: number) {
  const machines = await makeLan(3 + rows.length);
  const servers = machines.slice(0, 3);
  await using cluster = await startCluster(system, servers);
  const [leader, follower] = cluster.members;
  const ask = async (path: string, body: object) => {
    if ((await leader.ask(`/v3/${path}`, body, 30)) === undefined) throw new Error(`${path} has failed`);
  };
  const put = (key, value) => ask("kv/put", { key: base64(key), value: base64(value) });
  for (const key of ["idle", "busy"]) await put(key, "first-value!");

  await using started = new AsyncDisposableStack();
  const holder = 1;
  await ask("lease/grant", { ID: holder, TTL: leaseSeconds });
  const start = async (row: ClientRow, machine: Machine, server: Member, number: number) => {
    const key = row.isIdle ? "idle" : "busy";
    const wanted = {
      key,
      lock: `locks/${number}/`,
      leases: [1, 2, 3].map((each) => 10 * number + each + 10),
    };
    for (const ID of wanted.leases) await ask("lease/grant", { ID, TTL: leaseSeconds });
    const held = lockKinds[system].map((kind) => `${wanted.lock}${kind}/${holder.toString(16)}`);
    await ask("kv/txn", {
      success: held.map((key) => ({ request_put: { key: base64(key), lease: holder } })),
    });
    const clients = Object.entries(await clientsOf(system, server.machine.address, wanted)).map(
      ([name, [command, sign]]) => ({
        name,
        sign,
        ...started.use(background([...machine.launcher, ...command])),
      }),
    );
    const watches = clients.filter(({ name }) => name.endsWith("watch"));
    const hasBegun = async () =>
      watches.every(({ log }) => log().includes("first-value") || log().includes(base64("first-value!"))) &&
      (await leader.keys(wanted.lock))?.length === 2 * held.length;
    if (!(await within(60_000, hasBegun)))
      throw new Error(`The clients have not begun: ${clients.map(({ name, log }) => `${name}: ${log()}\n`)}`);
    const release = () =>
      ask("kv/txn", { success: held.map((key) => ({ request_delete_range: { key: base64(key) } })) });
    return { row, machine, clients, release };
  };
  const cases = [];
  for (const [at, row] of rows.entries())
    cases.push(await start(row, machines[3 + at], row.at === "leader" ? leader : follower, at));

  const heals = [];
  for (const { row, machine } of cases) heals.push(await begin(row, machine, servers));
  const passed = Bun.sleep(faultMs);
  for (const { row, release } of cases) if (!row.isIdle) await release();
  for (let puts = 0; puts < 4; puts++) await put("busy", "v".repeat(100_000));
  await passed;
  for (const heal of heals) await heal();
  for (const { row, release } of cases) if (row.isIdle) await release();
  for (const key of ["idle", "busy"]) await put(key, lastValue);

  const nameOf = (row, client) => `${titleOf(row)}${row.isIdle ? ", idle" : ""}: ${client.name}`;
  let waiting = cases.flatMap(({ row, clients }) =>
    clients.map((each) => ({ ...each, name: nameOf(row, each) })),
  );
  const count = waiting.length;
  const isSilent = ({ child }) => child.exitCode === null;
  // TCP's pause before its next retransmission can be as long as the outage.
  await within(faultMs + 60_000, async () => {
    await Bun.sleep(2000);
    waiting = waiting.filter(({ log, sign }) => !log().includes(sign));
    return !waiting.some(isSilent);
  });
  const failed = waiting
    .filter((each) => !isSilent(each))
    .map(({ name, log }) => `${name}: ${log().trim().split("\n").at(-1).slice(-100)}`);
  console.log(
    `${system}: ${count - waiting.length} of ${count} clients were served, and these got an error:`,
    failed,
  );
  return waiting.filter(isSilent).map(({ name }) => name);
}
