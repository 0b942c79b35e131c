/** A backup contains everything that was saved, every SQLite tool can read it, and corruption is always found. */

import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { BackupReader, type CheckedBackup } from "../../../src/backup/backup-reader.ts";
import { BackupWriter } from "../../../src/backup/backup-writer.ts";
import { ContentChecksum } from "../../../src/backup/content-checksum.ts";
import { saveSnapshot } from "../../../src/backup/save.ts";
import { Prng } from "../../../src/env/prng.ts";
import { encodeRecord } from "../../../src/leveldb/record.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import {
  cleanUp,
  origin,
  stateOf,
  temporaryDirectory,
  userRow,
  writeBackup,
} from "../../support/state/directories.ts";

afterAll(cleanUp);

const users = [
  userRow("", "the empty key", 7),
  userRow("a", "1", 100, 60),
  userRow("b", "", 90),
  userRow(Uint8Array.of(0xff, 0), Uint8Array.of(0, 255), 12, 2),
];

function check(path: string): CheckedBackup {
  const reader = new BackupReader(path);
  try {
    const steps = reader.check();
    for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
  } finally {
    reader.close();
  }
}

/** Returns the code of the error that `run` throws. */
function codeOf(run: () => unknown): string {
  try {
    run();
    return "none";
  } catch (error) {
    return error instanceof KvraftError ? error.code : `bug: ${error}`;
  }
}

test("a backup contains the user keys with their revisions, and a description of the state", () => {
  const path = join(temporaryDirectory(), "a b%.kvraft");
  const backup = writeBackup(path, users);
  expect(backup).toEqual({ ...origin, level: 1, revision: 100, clockMs: 1_000_000, keys: 4, bytes: 20 });
  expect(check(path)).toMatchObject(backup);
  const reader = new BackupReader(path);
  expect([...reader.rows()]).toEqual(users.map((row) => ({ ...row, key: row.key.slice(1) })));
  reader.close();
  expect(readdirSync(join(path, ".."))).toEqual(["a b%.kvraft"]);
});

test("any SQLite tool can read a backup and compute its checksum from the content", () => {
  const path = join(temporaryDirectory(), "one");
  writeBackup(path, users);
  using database = new Database(path, { readonly: true });
  const rows = database.query("SELECT * FROM kv ORDER BY key").all() as {
    key: Uint8Array;
    value: Uint8Array;
    created: number;
    modified: number;
    count: number;
  }[];
  expect(rows.map(({ created, modified, count }) => [created, modified, count])).toEqual([
    [7, 7, 1],
    [41, 100, 60],
    [90, 90, 1],
    [11, 12, 2],
  ]);
  const fields = database.query("SELECT * FROM backup ORDER BY name").all() as {
    name: string;
    value: unknown;
  }[];
  expect(fields.map(({ name }) => name)).toEqual(
    "bytes checksum clockMs clusterId createdAt format index keys level revision term version".split(" "),
  );
  // Computes the checksum a second time, with other code.
  const parts: Buffer[] = [];
  const number = (value: number, bytes: number) => {
    const part = Buffer.alloc(bytes);
    part.writeUIntLE(value, 0, Math.min(bytes, 6));
    parts.push(part);
  };
  for (const { key, value, created, modified, count } of rows) {
    for (const part of [key, value]) {
      number(part.length, 4);
      parts.push(Buffer.from(part));
    }
    for (const value of [created, modified, count]) number(value, 8);
  }
  for (const { name, value } of fields)
    if (name !== "checksum") parts.push(Buffer.from(`${name}=${value}\n`));
  const hash = new Bun.CryptoHasher("sha256").update(Buffer.concat(parts)).digest("hex");
  expect(fields.find(({ name }) => name === "checksum")!.value).toBe(hash);
  expect(database.query("PRAGMA integrity_check").get()).toEqual({ integrity_check: "ok" });
});

test("the checksum does not depend on the size of the buffer", () => {
  const prng = new Prng(7);
  for (let round = 0; round < 40; round++) {
    const rows = Array.from({ length: prng.int(1, 30) }, (_, at) => {
      const size = prng.pick([0, 1, 100, 65_500, 65_536, 65_537, 200_000]) + prng.int(0, 40);
      return {
        key: new Uint8Array(at),
        value: new Uint8Array(size).fill(at),
        created: 1,
        modified: 2 ** 40 + at,
        count: 3,
      };
    });
    const checksum = new ContentChecksum();
    const hash = new Bun.CryptoHasher("sha256");
    for (const row of rows) {
      checksum.add(row);
      const head = (length: number) => new Uint8Array(Uint32Array.of(length).buffer);
      hash.update(head(row.key.length)).update(row.key).update(head(row.value.length)).update(row.value);
      const numbers = [row.created, row.modified, row.count].map(BigInt);
      hash.update(new Uint8Array(BigUint64Array.from(numbers).buffer));
    }
    expect(checksum.finish(new Map())).toBe(hash.digest("hex"));
  }
});

test("an existing file is never overwritten, and an unfinished backup leaves no file", () => {
  const directory = temporaryDirectory();
  const path = join(directory, "file");
  writeFileSync(path, "mine");
  expect(codeOf(() => new BackupWriter(path))).toBe("EXISTS");
  const other = join(directory, "other");
  const writer = new BackupWriter(other);
  writer.add(users[0]!);
  expect(readdirSync(directory)).toEqual(["file", "other.part"]);
  expect(codeOf(() => new BackupWriter(other))).toBe("LOCKED");
  writer.abandon();
  expect(readdirSync(directory)).toEqual(["file"]);
  // Another process makes the file before the backup is complete.
  const late = new BackupWriter(other);
  for (const row of stateOf(users)) late.add(row);
  writeFileSync(other, "theirs");
  expect(codeOf(() => late.finish(origin))).toBe("EXISTS");
  late.abandon();
  expect([readFileSync(path, "utf8"), readFileSync(other, "utf8")]).toEqual(["mine", "theirs"]);
});

test("the file of an interrupted backup is replaced", () => {
  const path = join(temporaryDirectory(), "file");
  for (const content of ["", new Uint8Array(20_000)]) {
    writeFileSync(`${path}.part`, content);
    new BackupWriter(path).abandon();
  }
  writeBackup(path, users);
  copyFileSync(path, `${path}2.part`);
  writeBackup(`${path}2`, users.slice(1));
  expect(check(`${path}2`).keys).toBe(3);
  expect(existsSync(`${path}2.part`)).toBe(false);
});

test("a file that only has the name of an unfinished backup is never removed", () => {
  const path = join(temporaryDirectory(), "file");
  const database = new Database(`${path}.part`);
  database.run("CREATE TABLE t (x)");
  database.close();
  const contents = [readFileSync(`${path}.part`), Buffer.from("a movie that is not here yet")];
  for (const content of contents) {
    writeFileSync(`${path}.part`, content);
    expect(codeOf(() => new BackupWriter(path))).toBe("EXISTS");
    expect(readFileSync(`${path}.part`)).toEqual(content);
  }
});

test("of several that begin at the same moment exactly one writes the backup, and the others say why not", async () => {
  const directory = temporaryDirectory();
  const [program, rounds] = [join(import.meta.dir, "write-at-once.ts"), 150];
  // An interrupted backup has left a corrupt file for every second round.
  writeBackup(join(directory, "whole"), users);
  const damaged = readFileSync(join(directory, "whole")).fill(7, 100);
  rmSync(join(directory, "whole"));
  for (let round = 0; round < rounds; round += 2) writeFileSync(join(directory, `${round}.part`), damaged);
  const command = [process.execPath, program, directory, String(Date.now() + 500), String(rounds)];
  const told = await Promise.all(
    [1, 2, 3].map(async () => JSON.parse(await Bun.spawn(command).stdout.text()) as string[]),
  );
  for (let round = 0; round < rounds; round++) {
    const others = told.map((each) => each[round]!).filter((each) => each !== "saved");
    expect([round, others.length]).toEqual([round, 2]);
    for (const other of others) expect(["EXISTS", "LOCKED"]).toContain(other);
  }
  expect(readdirSync(directory).filter((name) => name.includes("."))).toEqual([]);
});

test("a journal that somebody has beside the name of a part is not SQLite's to remove", () => {
  const path = join(temporaryDirectory(), "file");
  for (const suffix of ["-journal", "-wal"]) {
    writeFileSync(`${path}.part${suffix}`, "mine");
    expect(codeOf(() => writeBackup(path, users))).toBe("EXISTS");
    expect(readFileSync(`${path}.part${suffix}`, "utf8")).toBe("mine");
    rmSync(`${path}.part${suffix}`);
  }
});

test("the error for a missing directory names the directory", () => {
  const path = join(temporaryDirectory(), "no", "file");
  expect(() => new BackupWriter(path)).toThrow(`Cannot write the backup "${path}": `);
  expect(codeOf(() => new BackupReader(path))).toBe("NOT_FOUND");
});

test("a state without a meta record, or with rows of an unknown kind, cannot be backed up", () => {
  const directory = temporaryDirectory();
  const writer = new BackupWriter(join(directory, "a"));
  expect(codeOf(() => writer.add({ ...users[0]!, key: Uint8Array.of(0x7a) }))).toBe("FORMAT");
  writer.abandon();
  expect(readdirSync(directory)).toEqual([]);
});

test("a changed byte anywhere is found, unless SQLite does not use it", () => {
  const directory = temporaryDirectory();
  const path = join(directory, "whole");
  const many = Array.from({ length: 300 }, (_, at) =>
    userRow(`key${1000 + at}`, "x".repeat(at * 7), (at % 90) + 1),
  );
  writeBackup(path, many);
  const whole = readFileSync(path);
  const checked = check(path);
  const prng = new Prng(11);
  const found = new Map<string, number>();
  for (let round = 0; round < 400; round++) {
    const damaged = Buffer.from(whole);
    const at = round < 100 ? round : prng.int(0, whole.length - 1);
    damaged[at]! ^= 1 << prng.int(0, 7);
    const copy = join(directory, "damaged");
    writeFileSync(copy, damaged);
    const code = codeOf(() => expect(check(copy)).toEqual(checked));
    found.set(code, (found.get(code) ?? 0) + 1);
  }
  for (let length = 0; length < whole.length; length += 4099) {
    const copy = join(directory, "cut");
    writeFileSync(copy, whole.subarray(0, length));
    expect(codeOf(() => check(copy))).toBe("CORRUPTION");
  }
  // Corruption of bytes that SQLite does not use changes nothing ("none"). A changed format number gives FORMAT.
  expect([...found.keys()].filter((code) => !["CORRUPTION", "none", "FORMAT"].includes(code))).toEqual([]);
  expect(found.get("CORRUPTION")).toBeGreaterThan(150);
});

test("impossible rows are reported before the checksum is compared", () => {
  const changes = [
    "UPDATE kv SET modified = 101 WHERE key = x'61'",
    "UPDATE kv SET created = 0 WHERE key = x'61'",
    "UPDATE kv SET created = 91 WHERE key = x'62'",
    "UPDATE kv SET count = 0 WHERE key = x'61'",
  ];
  for (const change of changes) {
    const path = join(temporaryDirectory(), "file");
    writeBackup(path, users);
    const database = new Database(path);
    database.run(change);
    database.close();
    expect(() => check(path)).toThrow("a key has an invalid create revision, mod revision or version");
  }
});

test("a file with other tables is refused and not read, because a view may have no end", () => {
  const endless = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)";
  const loose = ["CREATE TABLE loose AS SELECT * FROM kv", "DROP TABLE kv", "ALTER TABLE loose RENAME TO kv"];
  const changes = [
    [
      "DROP TABLE kv",
      `CREATE VIEW kv AS ${endless} SELECT x'61' key, x'61' value, n created, n modified, n count FROM c`,
    ],
    ["DROP TABLE backup", `CREATE VIEW backup AS ${endless} SELECT n name, n value FROM c`],
    [`CREATE VIEW more AS ${endless} SELECT n FROM c`],
    ["CREATE INDEX i ON kv (value)"],
    [...loose, "INSERT INTO kv SELECT * FROM kv WHERE key = x'61'"],
  ];
  for (const steps of changes) {
    const path = join(temporaryDirectory(), "file");
    writeBackup(path, users);
    const database = new Database(path);
    for (const step of steps) database.run(step);
    database.close();
    expect(() => check(path)).toThrow("its tables are not those of a backup");
  }
});

test("a state with fewer or more rows than the node has counted is not backed up", async () => {
  const record = encodeRecord({ ...users[0]!, isTombstone: false, isComplete: true });
  const row = new ByteWriter();
  for (const number of [7, 1, record.length]) row.varint(number);
  row.raw(toUtf8("k"));
  row.raw(record);
  for (const counted of [0, 2]) {
    const directory = temporaryDirectory();
    const source = {
      ...{ clusterId: origin.clusterId, index: 40, term: 3, bytes: row.length, rowCount: counted },
      async *[Symbol.asyncIterator]() {
        yield row.copy();
      },
    };
    const options = { createdAt: origin.createdAt, version: "0.1.0", progress: () => {} };
    const error: unknown = await saveSnapshot(
      join(directory, "file"),
      () => Promise.resolve(source),
      options,
    ).catch((cause) => cause);
    expect(String(error)).toContain(`1 rows have come, and it has ${counted}`);
    expect(readdirSync(directory)).toEqual([]);
  }
});

test("a value that was changed with SQLite is found", () => {
  const changes = [
    "UPDATE kv SET value = 'x' WHERE key = x'61'",
    "UPDATE kv SET value = x'32' WHERE key = x'61'",
    "UPDATE kv SET count = 59 WHERE key = x'61'",
    "UPDATE kv SET modified = 101, created = 101 WHERE key = x'61'",
    "DELETE FROM kv WHERE key = x'61'",
    "INSERT INTO kv VALUES (x'63', x'63', 1, 1, 1)",
    "UPDATE backup SET value = 101 WHERE name = 'revision'",
    "UPDATE backup SET value = '101' WHERE name = 'revision'",
    "DELETE FROM backup WHERE name = 'clockMs'",
    "DROP TABLE backup",
  ];
  for (const change of changes) {
    const path = join(temporaryDirectory(), "file");
    writeBackup(path, users);
    const database = new Database(path);
    database.run(change);
    database.close();
    expect([change, codeOf(() => check(path))]).toEqual([change, "CORRUPTION"]);
  }
});

test("a broken link, a pipe and a directory are neither read nor replaced", () => {
  const directory = temporaryDirectory();
  const at = (name: string) => join(directory, name);
  symlinkSync(at("nowhere"), at("link"));
  symlinkSync(at("elsewhere"), at("linked.part"));
  Bun.spawnSync(["mkfifo", at("pipe"), at("piped.part")]);
  mkdirSync(at("directory"));
  for (const name of ["link", "pipe", "directory"])
    expect(() => writeBackup(at(name), users)).toThrow("the file exists, and no backup is ever overwritten");
  for (const name of ["linked", "piped"])
    expect(() => writeBackup(at(name), users)).toThrow(
      '.part": the file exists, and is not an unfinished backup',
    );
  expect(existsSync(at("elsewhere")) || existsSync(at("nowhere"))).toBe(false);
  expect(() => check(at("link"))).toThrow("there is no such file");
  for (const name of ["pipe", "directory", "piped.part"])
    expect(() => check(at(name))).toThrow("it is not an ordinary file");
});

test("only its owner can read a backup, which holds the hashes of the passwords", () => {
  const path = join(temporaryDirectory(), "private.kvraft");
  writeBackup(path, users);
  expect(statSync(path).mode & 0o777).toBe(0o600);
});
