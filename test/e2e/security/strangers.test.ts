import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { frameKind } from "../../../src/rpc/frame.ts";
import type { Hello } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { frame, getOf, hello, Stranger } from "../../support/processes/stranger.ts";
import { hangMs, until } from "../../support/wait.ts";
import { Workload } from "../../support/workload.ts";

// Strangers send wrong data to a running server. Goal: the server closes their connections with one log line each, and
// no other client notices it. A workload runs during all tests, and is checked at the end.

const seed = Number(process.env["SEED"] ?? 20_260_722);
/** With these small limits, a client that does not read its answers must wait soon. */
const limits = { valueBytes: "1MiB", clientOutputBytes: "4MiB" };

let cluster: Cluster;
let workload: Workload;
let leader: number;
/** A connection that never sends anything. */
let silent: Stranger;
beforeAll(async () => {
  cluster = await Cluster.start({ limits });
  leader = await cluster.pinLeader();
  workload = new Workload([0, 1].map(() => cluster.client({ timeoutMs: 20_000 })));
  silent = await Stranger.connect(cluster.ports[leader]!);
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Waits until the leader's log matches the pattern, after the position `mark`. */
async function says(pattern: RegExp, mark: number): Promise<void> {
  await until(
    `a line with ${pattern}`,
    () => pattern.test(cluster.logOf(leader).slice(mark)),
    hangMs,
    () => cluster.logOf(leader).slice(mark),
  );
}

async function isCutOff(pattern: RegExp, ...sent: Uint8Array[]): Promise<void> {
  const mark = cluster.logOf(leader).length;
  const stranger = await Stranger.connect(cluster.ports[leader]!);
  for (const bytes of sent) stranger.send(bytes);
  await stranger.closedByServer();
  await says(pattern, mark);
}

describe("what is no frame of ours closes the connection with one line", () => {
  const prng = new Prng(seed);
  const garbage = () => Uint8Array.from({ length: 200 }, () => prng.int(0, 255));

  // The log takes 20 lines of one kind in 10 s. This test and the next one together stay below that number.
  test("garbage before and after the hello", async () => {
    for (let round = 0; round < 7; round++) {
      await isCutOff(/Closed the connection from 127\.0\.0\.1:\d+: /, garbage());
      await isCutOff(/Closed the connection from 127\.0\.0\.1:\d+: /, hello(), garbage());
    }
    await isCutOff(
      /Refused the connection.*it speaks HTTP/,
      Buffer.from("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
    );
  });

  test("oversized frames", async () => {
    const oversized = (bytes: number) => {
      const writer = new ByteWriter(16);
      writer.u32(bytes);
      writer.skip(12);
      return writer.take();
    };
    // Before the hello, a frame may be as long as a hello. After it, a frame may have the largest size for clients.
    await isCutOff(/a frame claims 5000 bytes, at most 4096 are allowed/, oversized(5_000));
    await isCutOff(
      /a frame claims 25165825 bytes, at most 25165824/,
      hello(),
      oversized(24 * 1024 * 1024 + 1),
    );
    await isCutOff(/a frame claims 4294967295 bytes/, hello(), oversized(0xffff_ffff));
  });

  test("more garbage than the log takes lines for", async () => {
    for (let round = 0; round < 26; round++) {
      const stranger = await Stranger.connect(cluster.ports[leader]!);
      if (round % 2 === 1) stranger.send(hello());
      stranger.send(garbage());
      await stranger.closedByServer();
    }
  });

  test("corrupt frames", async () => {
    const damaged = getOf("key", 1);
    damaged[20]! ^= 1;
    await isCutOff(/fails its checksum/, hello(), damaged);
    const wrongHello = hello();
    wrongHello[30]! ^= 1;
    await isCutOff(/fails its checksum/, wrongHello);
  });

  test("truncated frames", async () => {
    const mark = cluster.logOf(leader).length;
    const stranger = await Stranger.connect(cluster.ports[leader]!);
    stranger.send(hello());
    stranger.send(getOf("key", 1).subarray(0, 19));
    await Bun.sleep(50);
    stranger.end();
    await says(/the other side ended 19 bytes into a frame/, mark);
  });

  test("frames of other kinds than the connection may carry", async () => {
    await isCutOff(/the first frame is no hello/, getOf("key", 1));
    await isCutOff(/a hello arrived after the first one/, hello(), hello());
    await isCutOff(
      /cannot be read/,
      hello(),
      frame(frameKind.message, method.appendEntries, () => {}, 0),
    );
    await isCutOff(
      /cannot be read/,
      hello(),
      frame(frameKind.reply, method.get, () => {}),
    );
  });
});

describe("foreigners are refused", () => {
  test("another protocol, another cluster, another node, another role", async () => {
    const { clusterId, nodeId } = (await cluster.status())[leader]!;
    const mark = cluster.logOf(leader).length;
    const refuses = async (pattern: RegExp, fields: Partial<Hello>) => {
      const stranger = await Stranger.connect(cluster.ports[leader]!);
      stranger.send(hello(fields));
      await until("the answer", () => stranger.received > 0);
      await says(pattern, mark);
      stranger.end();
      await stranger.closedByServer();
    };
    await refuses(/versions 1 to 1, the other side 2 to 9; upgrade/, { versionMin: 2, versionMax: 9 });
    await refuses(/This is cluster .*, not 00000000deadbeef/, { clusterId: "00000000deadbeef" });
    const peer = { role: "peer", purpose: "control", nodeId: nodeId! } as const;
    await refuses(/This is node [0-9a-f]{16} itself/, { ...peer, clusterId: clusterId! });
    await refuses(/A client does not connect for bulk/, { purpose: "bulk" });
  });

  test("an invalid request is answered, and the connection stays open", async () => {
    const stranger = await Stranger.connect(cluster.ports[leader]!);
    stranger.send(hello());
    await until("the answer to the hello", () => stranger.received > 0);
    for (const number of [method.get, method.put, method.delete, 9, method.form]) {
      const before = stranger.received;
      stranger.send(
        frame(frameKind.request, number, (writer) => writer.raw(new Uint8Array([255, 255, 255]))),
      );
      await until("a refusal", () => stranger.received > before);
    }
    expect(stranger.isClosed).toBe(false);
    stranger.end();
  });
});

test("a client that does not read delays no other client, and gets its answers when it reads", async () => {
  const client = cluster.client();
  await client.put("large", new Uint8Array(1024 * 1024).fill(0x61));
  const stranger = await Stranger.connect(cluster.ports[leader]!);
  stranger.send(hello());
  await until("the answer to the hello", () => stranger.received > 0);
  stranger.stopReading();
  // The client requests 100 MiB. The system buffers a few MiB, and the server reads only as many values as fit into its
  // own buffer.
  for (let request = 1; request <= 100; request++) stranger.send(getOf("large", request));
  for (let round = 0; round < 10; round++)
    expect(Buffer.from((await client.getBytes("large"))!).length).toBe(1024 * 1024);
  expect(stranger.received).toBeLessThan(60 * 1024 * 1024);
  stranger.readAgain();
  await until("all answers", () => stranger.received > 100 * 1024 * 1024);
  expect(stranger.isClosed).toBe(false);
  stranger.end();
});

test("a connection without a hello is closed after a while", async () => {
  await silent.closedByServer();
  await says(/no hello came within 5000 ms/, 0);
});

test("the clients that worked meanwhile had no error", async () => {
  await until("100 writes", () => workload.acknowledgedCount > 100);
  await workload.stop();
  await workload.check(cluster.client());
  expect(workload.unknownCount).toBe(0);
  expect(await cluster.leader()).toBe(leader);
  await cluster.awaitEqual();
  for (const index of cluster.ports.keys()) expect(cluster.servers[index]!.isRunning).toBe(true);
});
