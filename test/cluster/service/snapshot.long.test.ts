import { expect, test } from "bun:test";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { defaultLimits } from "../../../src/config/defaults.ts";
import { decodeManifest } from "../../../src/leveldb/manifest.ts";
import { toHex } from "../../../src/lib/bytes.ts";
import { ByteReader, type ByteWriter } from "../../../src/lib/codec.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { type Method, method } from "../../../src/rpc/method.ts";
import { decodeAnswerHead } from "../../../src/rpc/reply.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import {
  clientSnapshotsMax,
  finishedSnapshotsMax,
  snapshotLostMsMax,
} from "../../../src/service/service-limits.ts";
import { Snapshots } from "../../../src/service/snapshots.ts";
import { statusOf } from "../../../src/wire/result-status.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { RawClient } from "./raw-client.ts";

/** With small files and no log tail, the log soon drops its first entries. */
const limits = {
  keyBytes: 100,
  valueBytes: 1000,
  memtableBytes: 4096,
  segmentBytes: 8192,
  logTailEntries: 0,
  logTailBytes: 0,
};

async function put(world: World, client: KVClient, from: number, to: number): Promise<void> {
  for (let at = from; at < to; at += 10)
    await world.wait(
      Promise.all(
        Array.from({ length: 10 }, (_, place) =>
          client.put(`key${(at + place) % 50}`, `${at + place}`.padEnd(300, ".")),
        ),
      ),
    );
}

function firstIndexOf(machine: Machine): number {
  const names = machine.disk.list("data/log").filter((name) => name.endsWith(".log"));
  return Math.min(...names.map((name) => Number.parseInt(name, 10)));
}

async function cluster(): Promise<{ world: World; client: KVClient; behind: Machine }> {
  const world = new World(3, 1, limits);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client(20_000);
  await put(world, client, 0, 10);
  const behind = world.machines.find((machine) => machine !== world.leader)!;
  behind.crash("kept");
  await put(world, client, 10, 400);
  await world.until(() => firstIndexOf(world.leader!) > 100, "the log was dropped");
  return { world, client, behind };
}

async function checkAll(world: World, client: KVClient, upTo: number): Promise<void> {
  for (let key = 0; key < 50; key++) {
    const last = upTo - 1 - ((upTo - 1 - key) % 50);
    expect(await world.wait(client.get(`key${key}`))).toBe(`${last}`.padEnd(300, "."));
  }
}

test("the log drops the entries that the store has, and the node can start again from the rest", async () => {
  const { world, client, behind } = await cluster();
  for (const machine of world.machines) if (machine !== behind) machine.crash("kept");
  for (const machine of world.machines) if (machine !== behind) machine.start();
  await world.until(() => world.leader !== undefined, "a leader again");
  await checkAll(world, client, 400);
  await world.wait(client.close());
  await world.stop();
});

test("a follower that is behind the start of all logs gets the state, and can lead afterwards", async () => {
  const { world, client, behind } = await cluster();
  behind.start();
  await world.until(
    () => behind.lines.some((line) => line.startsWith("Installed the state after entry")),
    "a transfer",
  );
  await put(world, client, 400, 450);
  const other = world.machines.find((machine) => machine !== world.leader && machine !== behind)!;
  other.crash("kept");
  await put(world, client, 450, 500);
  const { leader } = world;
  leader!.crash("kept");
  other.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await checkAll(world, client, 500);
  await world.wait(client.close());
  await world.stop();
});

test("a transfer of the state succeeds although the receiver crashes at any moment", async () => {
  const { world, client, behind } = await cluster();
  for (const fate of ["lost", "kept", "lost", "kept"] as const)
    for (let ms = 1; ms < 60; ms += 7) {
      behind.start();
      await world.run(60 + ms);
      behind.crash(fate);
    }
  behind.start();
  await put(world, client, 400, 450);
  await world.until(() => firstIndexOf(behind) > 100, "it has got there");
  const other = world.machines.find((machine) => machine !== world.leader && machine !== behind)!;
  await world.run(500);
  other.crash("kept");
  await put(world, client, 450, 500);
  await checkAll(world, client, 500);
  await world.wait(client.close());
  await world.stop();
});

test("a transfer whose source has died begins again at another member", async () => {
  const { world, client, behind } = await cluster();
  behind.start();
  await world.until(() => behind.lines.some((line) => line.startsWith("Fetching the state")), "a transfer");
  world.leader!.crash("kept");
  await world.until(() => world.leader !== undefined, "another leader");
  await world.until(
    () => behind.lines.some((line) => line.startsWith("Installed the state after entry")),
    "the state is there",
    3000,
  );
  await checkAll(world, client, 400);
  await world.wait(client.close());
  await world.stop();
});

test("the last piece of a snapshot can be read again, and no earlier piece", async () => {
  const { world, client } = await cluster();
  const hello = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client" });
  const end = new ClientEnd(world, world.leader!.address, hello);
  const ask = async (number: Method, write: (body: ByteWriter) => void) => {
    const encode = (body: ByteWriter) => {
      encodeRequestHead(body, 5000);
      write(body);
    };
    const result = await world.wait(end.call(number, encode, 5000));
    if (!result.ok) throw new Error(result.text);
    const reader = new ByteReader(result.body);
    const status = statusOf(reader.u8());
    if (status === "OK") decodeAnswerHead(reader);
    return { status, reader };
  };
  const { token } = adminCalls.openSnapshot.response.read(
    (await ask(method.openSnapshot, (body) => body.u8(0))).reader,
  );
  const read = async (number: number) => {
    const { status, reader } = await ask(method.readSnapshot, (body) => {
      body.varint(token);
      body.varint(number);
    });
    return status === "OK" ? toHex(reader.rest()) : status;
  };
  const first = await read(0);
  expect(first?.length).toBeGreaterThan(1000);
  expect(await read(0)).toBe(first);
  const last = await read(1);
  expect(await read(1)).toBe(last);
  expect([await read(0), await read(2), await read(3)]).toEqual([
    "ErrSnapshot",
    "ErrSnapshot",
    "ErrSnapshot",
  ]);
  await world.wait(Promise.all([end.close(), client.close()]));
  await world.stop();
});

test("finished backups do not take more and more memory", () => {
  let closed = 0;
  const answers: number[] = [];
  const applied = { index: 7, term: 1 };
  const replica = {
    machine: { featureLevel: 1 },
    store: {
      applied,
      scanDurable: () => ({
        applied,
        sequence: 1,
        bytes: 0,
        rows: 0,
        read: () => undefined,
        close: () => closed++,
      }),
    },
    driver: { applied },
  };
  const caller = {
    source: {},
    peer: undefined,
    answered: () => answers.push(1),
    refused: () => answers.push(-1),
  };
  const snapshots = new Snapshots(
    { ...replica, clock: { monotonicMs: () => 0 }, config: { limits: defaultLimits } },
    () => undefined,
  );
  const read = (token: number) => {
    snapshots.read(caller, token, 0);
    return answers.at(-1)!;
  };
  for (let token = 1; token <= 100; token++) {
    snapshots.open(caller, false, 1000);
    expect(read(token)).toBe(1);
  }
  // The reader may have lost the last reply.
  expect(read(100)).toBe(1);
  const kept = Array.from({ length: 100 }, (_, at) => read(at + 1)).filter((answer) => answer > 0);
  expect(kept).toHaveLength(finishedSnapshotsMax);
  expect(closed).toBeGreaterThanOrEqual(100);
});

test("abandoned backups do not keep a member from getting the state", async () => {
  const { world, client, behind } = await cluster();
  const from = world.leader!.address;
  const others = world.client(500);
  let opened = 0;
  for (let count = 0; count < 12; count++)
    await world.wait(
      others.snapshot({ from }).then(
        () => opened++,
        () => {},
      ),
    );
  expect(opened).toBeGreaterThan(3);
  behind.start();
  await world.until(
    () => behind.lines.some((line) => line.startsWith("Installed the state after entry")),
    "the state is there",
    5000,
  );
  for (const each of [client, others]) await world.wait(each.close());
  await world.stop();
});

test("a backup that is given up frees its place at once, also when the connection is lost", async () => {
  const { world, client } = await cluster();
  const from = world.leader!.address;
  for (let count = 0; count < 2 * clientSnapshotsMax; count++) {
    const other = world.client(500);
    const stream = world.wait(other.snapshot({ from }));
    expect((await stream).revision).toBeGreaterThan(0);
    await world.wait(other.close());
  }
  // The same number of readers lose their connections and do not come back.
  const hello = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client" });
  const lost = Array.from({ length: clientSnapshotsMax }, () => new ClientEnd(world, from, hello));
  const open = (body: ByteWriter) => {
    encodeRequestHead(body, 5000);
    body.u8(0);
  };
  await world.wait(Promise.all(lost.map((end) => end.call(method.openSnapshot, open, 5000))));
  const late = world.client(500);
  expect(String(await world.rejectionOf(late.snapshot({ from })))).toContain(
    "Too many requests wait already",
  );
  for (const end of lost) end.disconnect("cut by the test");
  await world.run(snapshotLostMsMax + 1500);
  expect((await world.wait(late.snapshot({ from }))).revision).toBeGreaterThan(0);
  await world.wait(Promise.all([client, late, ...lost].map((each) => each.close())));
  await world.stop();
});

test("the log is dropped also when its commands change nothing", async () => {
  const world = new World(1, 1, limits);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client(20_000);
  for (let round = 0; round < 100; round++)
    await world.wait(Promise.all(Array.from({ length: 10 }, (_, at) => client.delete(`no such key ${at}`))));
  await world.run(1000);
  expect(firstIndexOf(world.machines[0]!)).toBeGreaterThan(500);
  await world.wait(client.close());
  await world.stop();
});

test("after a crash between the new store and the new start of the log, the next start completes the change", async () => {
  const { world, client, behind } = await cluster();
  // The log gets no more writes after the installation has replaced MANIFEST. A flush replaces MANIFEST, too.
  behind.disk.failure = (action, path) => {
    if (action !== "rename" || !path.includes("MANIFEST")) return undefined;
    const { logStart } = decodeManifest(behind.disk.read("data/store/MANIFEST.new")!, path);
    if (logStart.index > 0) behind.isDiskHung = true;
    return undefined;
  };
  behind.start();
  await world.until(() => behind.isDiskHung, "the swap");
  await world.run(20);
  const logBefore = firstIndexOf(behind);
  behind.crash("lost");
  behind.isDiskHung = false;
  behind.disk.failure = undefined;
  // The log still ends with the entries of the old state, which is gone.
  expect(logBefore).toBeLessThan(50);
  behind.start();
  expect(firstIndexOf(behind)).toBeGreaterThan(100);
  const other = world.machines.find((machine) => machine !== world.leader && machine !== behind)!;
  other.crash("kept");
  await put(world, client, 400, 450);
  await checkAll(world, client, 450);
  await world.wait(client.close());
  await world.stop();
});

test("50 connections that ask for one piece again and again get no more than the rate of snapshots", async () => {
  const transferBytesPerSecond = 32 * 1024 * 1024;
  const world = new World(1, 1, { transferBytesPerSecond });
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  // A program that was written for 0.6.0 does not know this limit.
  const { config, server } = world.leader!;
  const { transferBytesPerSecond: _, ...limits } = config.limits;
  server!.reload({ history: config.history, limits });
  const client = world.client(20_000);
  await world.wait(client.put("large", "x".repeat(200_000)));
  const readers = Array.from({ length: 50 }, () => new RawClient(world, world.leader!));
  const opened = readers[0]!.call(method.openSnapshot, 5000, (body) => body.u8(1));
  await world.until(() => opened.status !== undefined, "the snapshot is open");
  const { token } = adminCalls.openSnapshot.response.read(new ByteReader(opened.payload));
  const ask = (reader: RawClient) =>
    reader.call(method.readSnapshot, 5000, (body) => {
      body.varint(token);
      body.varint(0);
    });
  const replies = readers.map(ask);
  let bytes = 0;
  for (let ms = 0; ms < 100; ms += 5) {
    await world.run(5);
    for (const [at, reply] of replies.entries()) {
      if (reply.status === undefined) continue;
      bytes += reply.payload.length;
      replies[at] = ask(readers[at]!);
    }
  }
  expect(bytes).toBeGreaterThan(1_000_000);
  expect(bytes).toBeLessThan(transferBytesPerSecond / 8);
  await world.wait(client.close());
  await world.stop();
});
