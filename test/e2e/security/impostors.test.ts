import { afterAll, beforeAll, expect, onTestFinished, test } from "bun:test";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { Prng } from "../../../src/env/prng.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import type { ByteWriter } from "../../../src/lib/codec.ts";
import type { Entry, NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { encodeMembers, membersOf } from "../../../src/replica/members/members.ts";
import { encodeMessage, purposeOf, raftMethods } from "../../../src/replica/peers/raft-messages.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { frameKind } from "../../../src/rpc/frame.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { frame, Stranger } from "../../support/processes/stranger.ts";
import { hangMs, until } from "../../support/wait.ts";

// An impostor connects as a member, and sends Raft messages with the present term and real ids. Members are not
// authenticated, so an impostor can disturb the cluster. Goal: no message of an impostor ends a process, neither now nor
// at a later start.

const seed = Number(process.env["SEED"] ?? 20_261_201);

let cluster: Cluster;
let ids: NodeId[];
let clusterId: string;
async function startAnew(): Promise<void> {
  await cluster?.[Symbol.asyncDispose]();
  cluster = await Cluster.start({ timings: steadyTimings });
  const nodes = await cluster.status();
  ids = nodes.map(({ nodeId }) => nodeId as NodeId);
  clusterId = nodes[0]!.clusterId!;
}
beforeAll(startAnew);
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Returns the boot of server `index`. The server tells it to every connection. */
async function bootOf(index: number): Promise<string> {
  const ask = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client" });
  const end = new ClientEnd(
    { clock: new BunClock(), net: new BunNet() },
    { host: "127.0.0.1", port: cluster.ports[index]! },
    ask,
  );
  end.connect();
  await until("the answer to a hello", () => end.helloReply !== undefined);
  const { bootId } = end.helloReply!;
  await end.close();
  return bootId;
}

/** Connects to the server `to` as the member `as`, with the boot of that member. */
async function impostor(to: number, as: NodeId, purpose: "control" | "bulk"): Promise<Stranger> {
  const place = ids.indexOf(as);
  const id = place < 0 ? "00000000000000fe" : await bootOf(place);
  const start = { boot: { number: 1, id }, term: 1, index: 1 };
  return Stranger.accepted(cluster.ports[to]!, { clusterId, nodeId: as, role: "peer", purpose, start });
}

const bytesOf = (message: RaftMessage) =>
  frame(frameKind.message, raftMethods[message.kind], (body: ByteWriter) => encodeMessage(body, message), 0);

async function send(to: number, message: RaftMessage): Promise<Stranger> {
  const stranger = await impostor(to, message.from, purposeOf(message));
  stranger.send(bytesOf(message));
  return stranger;
}

function putOf(key: string, timeMs = 0): Uint8Array<ArrayBuffer> {
  return frame(frameKind.request, method.put, (writer) =>
    encodeCommand(writer, {
      ...{ type: "put", timeMs, session: undefined, ...nobody },
      ...{ key: toUtf8(key), value: toUtf8("v") },
    }),
  ).slice(16);
}

async function allServe(): Promise<void> {
  for (const index of cluster.ports.keys()) {
    expect(cluster.servers[index]!.isRunning, cluster.logOf(index)).toBe(true);
    expect(cluster.logOf(index)).not.toContain("bug in kvraft");
  }
  await cluster.client({ timeoutMs: 10_000 }).put("still", "there");
}

test("a heartbeat that pretends to lead in the leader's term ends only its connection, with one log line", async () => {
  const leader = await cluster.pinLeader();
  // The other tests need elections.
  onTestFinished(startAnew);
  const { term } = (await cluster.status())[leader]!;
  const from = ids[0]!;
  const message = { kind: "heartbeat", from, to: ids[leader]!, term: term!, commit: 1, context: 0 } as const;
  const stranger = await send(leader, message);
  await stranger.closedByServer();
  await until(
    "the line",
    () => cluster.logOf(leader).includes(`this node leads term ${term}`),
    hangMs,
    () => cluster.logOf(leader),
  );
  expect(cluster.logOf(leader)).toMatch(
    /Closed the connection from 127\.0\.0\.1:\d+: Raft\.Heartbeat cannot be read: no member can have sent it: this node leads/,
  );
  await allServe();
  expect(await cluster.leader()).toBe(leader);
});

test("entries that could not be applied are never written to a log", async () => {
  const leader = await cluster.awaitLeader();
  const [to, other] = [(leader + 1) % 3, (leader + 2) % 3];
  const { term = 0, lastIndex = 0 } = (await cluster.status())[to]!;
  const member = { nodeId: ids[to]!, address: "127.0.0.1:1", role: "learner" } as const;
  const bad: Pick<Entry, "kind" | "data">[] = [
    { kind: "command", data: toUtf8("no command") },
    { kind: "command", data: putOf("k", Number.MAX_SAFE_INTEGER) },
    { kind: "noop", data: toUtf8("x") },
    { kind: "config", data: toUtf8("no members") },
    { kind: "config", data: encodeMembers(membersOf([], [])) },
    { kind: "config", data: encodeMembers(membersOf([member], [])) },
    { kind: "config", data: encodeMembers(membersOf([member, { ...member, role: "voter" }], [])) },
  ];
  for (const entry of bad) {
    const stranger = await send(to, {
      ...{ kind: "append-entries", from: ids[leader]!, to: ids[to]!, term, prev: { term, index: lastIndex } },
      ...{ entries: [{ ...entry, term, index: lastIndex + 1 }], commit: lastIndex + 1 },
    });
    await stranger.closedByServer();
  }
  const strangers = await send(to, {
    kind: "heartbeat",
    from: ids[leader]!,
    to: ids[to]!,
    term,
    commit: 2 ** 40,
    context: 0,
  });
  await strangers.closedByServer();
  await allServe();
  // The entries are not in any file of the log.
  await cluster.stop(to);
  cluster.restart(to);
  await cluster.awaitEqual();
  expect(cluster.servers[other]!.isRunning).toBe(true);
});

test("a majority of impostors cannot condemn a node by sending wrong hashes", async () => {
  const leader = await cluster.awaitLeader();
  const to = (leader + 1) % 3;
  for (const from of [ids[leader]!, ids[(leader + 2) % 3]!]) {
    const stranger = await impostor(to, from, "control");
    stranger.send(
      frame(
        frameKind.message,
        method.stateHash,
        (body) => {
          body.varint(4096);
          body.u32(1);
        },
        0,
      ),
    );
    await stranger.closedByServer();
  }
  await allServe();
});

test("random messages with the present term, in the name of any member, end no process", async () => {
  const prng = new Prng(seed);
  for (let round = 0; round < 12; round++) {
    const nodes = (await cluster.status()) as unknown as {
      term?: number;
      lastIndex?: number;
      commit?: number;
    }[];
    const to = round % 3;
    const { term = 1, lastIndex = 1, commit = 1 } = nodes[to]!;
    const strangers = new Map<string, Stranger>();
    for (let count = 0; count < 40; count++) {
      const from = prng.pick([...ids.filter((id) => id !== ids[to]), "00000000000000ff" as NodeId]);
      const message = drawMessage(prng, { from, to: ids[to]!, term: term + prng.pick([0, 0, 0, 1, 2]) }, [
        lastIndex,
        commit,
      ]);
      const name = `${from} ${purposeOf(message)}`;
      const known = strangers.get(name);
      const stranger = known?.isClosed === false ? known : await impostor(to, from, purposeOf(message));
      strangers.set(name, stranger);
      stranger.send(bytesOf(message));
    }
    for (const stranger of strangers.values()) stranger.end();
    for (const index of cluster.ports.keys())
      expect(cluster.servers[index]!.isRunning, `seed ${seed}, round ${round}: ${cluster.logOf(index)}`).toBe(
        true,
      );
  }
  for (const index of cluster.ports.keys()) expect(cluster.logOf(index)).not.toContain("bug in kvraft");
});

/**
 * Returns a random message that is well formed, with terms and indexes close to those of the node. It is never an
 * acknowledgement or an append, because a fitting one would be a wrong statement about data.
 */
function drawMessage(
  prng: Prng,
  envelope: { from: NodeId; to: NodeId; term: number },
  [lastIndex, commit]: readonly [number, number],
): RaftMessage {
  const near = () => Math.max(0, prng.pick([lastIndex, commit, lastIndex + 1, commit - 1, 0, 2 ** 52]));
  const last = { index: near(), term: Math.max(0, envelope.term - prng.int(0, 1)) };
  switch (prng.int(1, 7)) {
    case 1:
      return {
        kind: "request-vote",
        ...envelope,
        last,
        preVote: prng.chance(1, 2),
        isTransfer: prng.chance(1, 2),
      };
    case 2:
      return {
        kind: "request-vote-reply",
        ...envelope,
        preVote: prng.chance(1, 2),
        granted: prng.chance(1, 2),
      };
    case 3:
      return { kind: "heartbeat", ...envelope, commit: near(), context: near() };
    case 4:
      return { kind: "heartbeat-reply", ...envelope, context: near() };
    case 5:
      return { kind: "timeout-now", ...envelope };
    case 6:
      return { kind: "install-snapshot", ...envelope, start: last };
    default:
      return {
        kind: "append-entries",
        ...envelope,
        prev: last,
        entries: [],
        commit: Math.min(commit, near()),
      };
  }
}
