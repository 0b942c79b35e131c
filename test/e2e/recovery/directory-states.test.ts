// Goal: all commands judge a data directory alike, and none changes what it refuses. Method: every state against every command.
import { afterAll, beforeAll, expect, test } from "bun:test";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { writeMark } from "../../../src/offline/set-aside.ts";
import { aloneIdentity, readIdentity, writeIdentity } from "../../../src/replica/datadir/identity.ts";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";

afterAll(cleanUp);

const releases = `${import.meta.dir}/../releases`;
const backup = `${releases}/0.8.0/backup.kvraft`;
const disk = new BunDisk();
const db = "member/snap/db";
const [port, etcdPort] = freePorts(2);
const asEtcd = { etcd: { listen: `127.0.0.1:${etcdPort}`, importDataDir: true } };
const parts = { keys: "", prepared: "" };

function configOf(dataDir, more = {}) {
  const path = `${temporaryDirectory()}/kvraft.yml`;
  writeFileSync(path, JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port }], dataDir, ...more }));
  return path;
}

beforeAll(async () => {
  parts.prepared = temporaryDirectory();
  await kvraft(["snapshot", "restore", backup, configOf(parts.prepared)]);
  for (const path of ["LOCK", "store/LOCK"]) rmSync(`${parts.prepared}/${path}`);
  const { stdout } = await commands.save(made([flat]));
  [parts.keys] = /saved [1-9]\d* keys/.exec(stdout);
});

const copy = (from, to) => (at) => cpSync(from(), `${at}/${to}`, { recursive: true });
const node = (to, version = "0.8.0") => copy(() => `${releases}/${version}/folder`, to);
const prepared = (to) => copy(() => parts.prepared, to);
const remove = (path) => (at) => rmSync(`${at}/${path}`, { recursive: true });
const move = (from, to) => (at) => {
  mkdirSync(dirname(`${at}/${to}`), { recursive: true });
  renameSync(`${at}/${from}`, `${at}/${to}`);
};
const file =
  (path, text = "x") =>
  (at) => {
    mkdirSync(dirname(`${at}/${path}`), { recursive: true });
    writeFileSync(`${at}/${path}`, text);
  };
const identity = (change) => (at) => writeIdentity(disk, at, change(readIdentity(disk, at)));
const rejoin = (stage) => (at) =>
  writeMark(disk, at, {
    stage,
    why: "damage",
    oldId: "0".repeat(16),
    clusterId: "0".repeat(16),
    folder: "set-aside",
  });
const flat = node(".");
const member = [node(db), file("member/wal/README")];
const waiting = (at) => writeIdentity(disk, at, aloneIdentity(0, "00000000000000a1"));
const halfSetAside = [flat, move("store", "set-aside/store"), move("log", "set-aside/log")];

/** The exit statuses of: start (0 if it serves), --check-config, doctor, snapshot save, auth reset, snapshot restore. */
const states = [
  ["an empty directory", [], "0 0 2 2 2 0"],
  ["a person's files", [file("notes.txt")], "0 0 2 2 2 2"],
  ["a flat member", [flat], "0 0 0 0 0 2"],
  ["a member in etcd's layout", member, "0 0 0 0 0 2"],
  ["a server that has only waited", [waiting], "0 0 0 2 0 0"],
  [
    "a waiting server with data set aside",
    [waiting, node("set-aside")],
    "0 0 0 2 0 0",
    { save: "set-aside" },
  ],
  ["a prepared directory", [prepared(".")], "0 0 0 2 0 0"],
  ["a prepared directory in etcd's layout", [prepared(db), file("member/wal/README")], "0 0 0 2 0 0"],
  [
    "a prepared directory on which a server has started",
    [prepared("."), identity(({ origin }) => aloneIdentity(0, "00000000000000a1", origin))],
    "0 0 0 2 0 2",
  ],
  [
    "a directory that a server has imported",
    [
      prepared("."),
      identity((own) => {
        const servers = [{ nodeId: "00000000000000a1", host: "127.0.0.1", port }];
        return { ...own, origin: { ...own.origin, founders: { clusterId: "00000000000000c1", servers } } };
      }),
    ],
    "0 0 0 2 0 2",
  ],
  [
    "an interrupted restore",
    [prepared("."), identity((own) => ({ ...own, state: "restoring" }))],
    "2 2 1 2 2 0",
  ],
  ["a directory of 0.1", [node(".", "0.1.0")], "2 2 1 0 2 2"],
  // A check of the settings passes corruption, which a rejoin may mend.
  ["a corrupt identity", [flat, file("identity")], "2 0 1 2 2 2"],
  ["data without an identity", [flat, remove("identity")], "2 0 1 2 2 2"],
  ["an identity without data", halfSetAside, "2 0 1 2 0 2"],
  ["member without wal", [node(db)], "2 2 1 0 0 2", { all: 'wal" is missing' }],
  [
    "a WAL file that was copied into member",
    [...member, file("member/wal/0000000000000000-0000000000000000.wal")],
    "2 2 1 0 0 2",
    { all: "is a file of etcd" },
  ],
  [
    "a second database beside member",
    [...member, node(".", "0.7.0")],
    "2 2 2 2 2 2",
    { all: "beside the directory" },
  ],
  ["member without its data", [file("member/wal/README")], "2 2 2 2 2 2", { all: 'db", is missing' }],
  ["only the note of 0.7.0", [file("member")], "2 2 2 2 2 0"],
  ["data of etcd", [file(db), file("member/wal/0.wal")], "2 2 2 2 2 2", { all: "holds data of etcd" }],
  [
    "an interrupted rejoin",
    [...halfSetAside, rejoin("moving")],
    "0 0 2 2 2 2",
    { doctor: "Its data is then in", save: "Its data is then in" },
  ],
  ["a rejoin that has moved nothing yet", [flat, rejoin("clearing")], "0 0 0 0 0 2"],
  [
    "an interrupted force",
    [flat, node("force-new"), file("force-leaving", "id"), move("store", "before-force-id/store")],
    "0 0 2 2 2 2",
  ],
  [
    "an interrupted move",
    [flat, file("member.moving"), file("member/wal/README"), move("store", `${db}.new/store`)],
    "0 0 2 2 2 2",
  ],
  ["an interrupted import", [prepared(`${db}.new`), file(`${db}.replaced`)], "0 0 2 2 2 2"],
];

function made(steps) {
  const at = temporaryDirectory();
  for (const step of steps) step(at);
  return at;
}

async function start(at, more = {}) {
  const child = track(
    Bun.spawn([binary, "server", configOf(at, more)], { stderr: "pipe", env: cleanEnvironment() }),
  );
  let stderr = "";
  for await (const chunk of child.stderr) {
    const hasListened = stderr.includes("listens on");
    stderr += Buffer.from(chunk);
    if (!hasListened && stderr.includes("listens on")) child.kill();
  }
  return { code: await child.exited, stdout: "", stderr };
}

const commands = {
  start,
  check: (at) => kvraft(["server", configOf(at), "--check-config"]),
  doctor: (at) => kvraft(["doctor", at]),
  save: (at) => kvraft(["snapshot", "save", `${temporaryDirectory()}/b`, "--data-dir", at, "--uncommitted"]),
  reset: (at) => kvraft(["auth", "reset", at]),
  restore: (at) => kvraft(["snapshot", "restore", backup, configOf(at)]),
};

function contentOf(at) {
  return readdirSync(at, { recursive: true, withFileTypes: true })
    .map(
      (each) =>
        `${each.parentPath}/${each.name} ${each.isFile() && Bun.hash(readFileSync(`${each.parentPath}/${each.name}`))}`,
    )
    .sort();
}

for (const [state, steps, statuses, words = {}] of states)
  test(`all commands agree on ${state}`, async () => {
    const runs = Object.entries(commands).map(async ([name, run]) => {
      const at = made(steps);
      const before = contentOf(at);
      const { code, stdout, stderr } = await run(at);
      return { name, code, said: stdout + stderr, before, after: contentOf(at) };
    });
    const outcomes = await Promise.all(runs);
    expect(outcomes.map(({ code }) => code).join(" "), outcomes.map(({ said }) => said).join("")).toBe(
      statuses,
    );
    expect((await start(made(steps), asEtcd)).code, "a start in etcd's layout").toBe(outcomes[0].code);
    for (const { name, code, said, before, after } of outcomes) {
      if (["check", "doctor", "save"].includes(name) || (code !== 0 && name !== "start"))
        expect(after, name).toEqual(before);
      else if (code !== 0)
        expect(
          after.filter((line) => !line.includes("/LOCK ")),
          name,
        ).toEqual(before);
      if (name === "save" && code === 0 && !state.includes("0.1")) expect(said).toContain(parts.keys);
      const wanted =
        words[name] ?? (["start", "check", "doctor", "save"].includes(name) ? words.all : undefined);
      if (wanted !== undefined) expect(said, name).toContain(wanted);
    }
  });

test("the data of an interrupted rejoin is saved whole from the directory that the refusal names", async () => {
  const at = made([...halfSetAside, rejoin("moving")]);
  const [, directory] = /then in "(.*)"/.exec((await commands.save(at)).stderr);
  await start(at);
  expect((await commands.save(directory)).stdout).toContain(parts.keys);
});

test("a second restore replaces the first, with its marks, and leaves a person's files", async () => {
  const at = made([prepared("."), file("audit.log")]);
  await commands.reset(at);
  const first = readIdentity(disk, at).origin.checksum;
  const { stderr } = await kvraft(["snapshot", "restore", `${releases}/0.7.0/backup.kvraft`, configOf(at)]);
  expect(stderr).toContain("replaced an earlier restore");
  expect(readIdentity(disk, at).origin.checksum).not.toBe(first);
  expect(readdirSync(at).sort()).toEqual(["LOCK", "audit.log", "identity", "store"]);
  expect((await commands.doctor(at)).code).toBe(0);
});

test.each([
  ["its port is busy", { busy: port }, "the port is in use"],
  ["its etcd port is busy", { busy: etcdPort }, "the port is in use"],
  ["a key is missing", { clusterKey: `${temporaryDirectory()}/cluster.key` }, "cluster.key"],
  ["the audit log cannot be written", { auditLog: `${temporaryDirectory()}/missing/audit.log` }, "auditLog"],
  [
    "it has another place",
    { me: 1, servers: [1, port].map((port) => ({ ip: "127.0.0.1", port })) },
    "at index 0",
  ],
])(
  "a start that fails because %s leaves the directory of 0.7.0 as it is",
  async (_, { busy, ...more }, words) => {
    const at = made([node(".", "0.7.0"), file("member"), file("LOCK", "")]);
    const before = contentOf(at);
    {
      using _other = busy && Bun.listen({ hostname: "127.0.0.1", port: busy, socket: { data() {} } });
      expect(await start(at, { ...asEtcd, ...more })).toMatchObject({
        code: 2,
        stderr: expect.stringContaining(words),
      });
    }
    expect(contentOf(at)).toEqual(before);
    expect((await start(at, asEtcd)).code).toBe(0);
    expect(existsSync(`${at}/${db}/identity`)).toBe(true);
  },
);
