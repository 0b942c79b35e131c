/**
 * A node gets messages from an impostor that says hello as another member. They look like Raft messages, with terms and
 * indexes close to those of the node, and with any entries. The node may close this connection. It must keep working,
 * lead again, and answer a client.
 */
import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, concatBytes, emptyBytes } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import type { Entry, NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { encodeMembers } from "../../../src/replica/members/members.ts";
import { encodeMessage, purposeOf, raftMethods } from "../../../src/replica/peers/raft-messages.ts";
import { FrameParser, frameKind } from "../../../src/rpc/frame.ts";
import { decodeHelloReply, encodeHello, type HelloReply, makeHello, noId } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { frameBodyBytesMax } from "../../../src/rpc/wire-limits.ts";
import { decodeCommand, encodeCommand } from "../../../src/wire/command.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { RawClient } from "../../cluster/service/raw-client.ts";
import { World } from "../../support/simulated/world.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";
import { mutate, randomBytes, randomNumber } from "./mutate.ts";
import { encoded, frameOf, randomCommand, randomMembers, randomMessage } from "./values.ts";

const start = { boot: { number: 1, id: "00000000000000fe" }, term: 0, index: 0 };
const other = "00000000000000b2" as NodeId;

/** A connection that poses as a member and sends any messages. It keeps the answer to its hello. */
class Impostor {
  reply: HelloReply | undefined;
  #send: (bytes: Bytes) => void = () => {};

  constructor(world: World, purpose: "control" | "bulk", clusterId: string) {
    const hello = makeHello({
      role: "peer",
      purpose,
      clusterId,
      nodeId: other,
      start,
      level: supportedLevel,
    });
    const parser = new FrameParser(frameBodyBytesMax);
    const { host, port } = world.machines[0]!.address;
    world.net.connect(
      host,
      port,
      (socket) => {
        let rest: Bytes = emptyBytes;
        const drain = () => {
          const count = rest.length === 0 ? 0 : socket.write(rest);
          if (count > 0) rest = rest.subarray(count);
        };
        this.#send = (bytes) => {
          rest = concatBytes([rest, bytes]);
          drain();
        };
        this.#send(
          frameOf(
            frameKind.hello,
            0,
            0,
            encoded((writer) => encodeHello(writer, hello)),
          ),
        );
        return {
          data: (bytes) => {
            parser.feed(bytes);
            for (let frame = parser.next(); frame !== undefined; frame = parser.next())
              if (frame.kind === frameKind.helloReply) this.reply = decodeHelloReply(frame.reader());
          },
          drain,
          ended: () => socket.shutdown(),
          closed() {},
        };
      },
      () => {},
    );
  }

  say(number: number, body: Bytes): void {
    this.#send(frameOf(frameKind.message, number, 0, body));
  }
}

/** Draws a message whose term and indexes are equal or close to those of the node. */
function drawMessage(prng: Prng, to: NodeId, term: number, last: number): RaftMessage {
  const message = randomMessage(prng, other, to);
  const nearTerm = prng.pick([term, term, term, term + 1, Math.max(0, term - 1), message.term]);
  const near = () => Math.max(0, prng.pick([last, last, last + 1, last - 1, 0]));
  const id = () =>
    prng.chance(2, 3)
      ? { index: last, term }
      : { index: near(), term: Math.max(0, prng.pick([nearTerm - 1, nearTerm, 1])) };
  const base = { ...message, term: nearTerm };
  switch (base.kind) {
    case "append-entries": {
      const prev = id();
      return { ...base, prev, commit: near() + prng.int(0, 3), entries: drawEntries(prng, prev, nearTerm) };
    }
    case "request-vote":
      return { ...base, last: id() };
    case "append-entries-reply":
      return { ...base, index: near(), hint: id() };
    case "heartbeat":
      return { ...base, commit: near() };
    case "install-snapshot":
      return { ...base, start: id() };
    default:
      return base;
  }
}

function drawEntries(prng: Prng, prev: { index: number; term: number }, term: number): Entry[] {
  return Array.from({ length: prng.int(0, 3) }, (_, at): Entry => {
    const kind = prng.pick(["noop", "command", "command", "config"] as const);
    return { kind, term: Math.max(prev.term, term), index: prev.index + 1 + at, data: drawData(prng, kind) };
  });
}

function drawData(prng: Prng, kind: Entry["kind"]): Bytes {
  if (prng.chance(1, 6)) return randomBytes(prng, 40);
  if (kind === "noop") return emptyBytes;
  // A valid list of members could take over the cluster, because members are not authenticated. So the list is always
  // changed.
  if (kind === "config") return mutate(prng, encodeMembers({ ...randomMembers(prng), removed: [] }));
  const valid = encoded((writer) => encodeCommand(writer, randomCommand(prng)));
  return prng.chance(1, 2) ? mutate(prng, valid) : valid;
}

function hasUnsupportedLevel({ kind, data }: Entry): boolean {
  if (kind !== "command") return false;
  try {
    const command = decodeCommand(data);
    return command.type === "level" && command.level > supportedLevel;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

async function run(prng: Prng): Promise<void> {
  const world = new World(1, prng.u32());
  const [machine] = world.machines;
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const stranger = new Impostor(world, "control", noId);
  await world.until(() => stranger.reply !== undefined, "the answer to the first hello");
  const { clusterId, nodeId } = stranger.reply!;
  const impostors = {
    control: new Impostor(world, "control", clusterId),
    bulk: new Impostor(world, "bulk", clusterId),
  };
  for (const impostor of Object.values(impostors)) {
    await world.until(() => impostor.reply !== undefined, "the answer to the hello of an impostor");
    ensure(impostor.reply!.text === "", `the node accepts the connection: ${impostor.reply!.text}`);
  }
  const client = new RawClient(world, machine!);
  const status = client.call(method.status, 5_000, () => {});
  await world.until(() => status.value !== undefined, "the status");
  const { term, lastIndex } = JSON.parse(status.value!) as { term: number; lastIndex: number };
  const sent: Entry[] = [];
  for (let count = prng.int(1, 8); count > 0; count--) {
    const message = drawMessage(prng, nodeId as NodeId, term, lastIndex);
    if (message.kind === "append-entries") sent.push(...message.entries);
    const body = encoded((writer) => encodeMessage(writer, message));
    impostors[purposeOf(message)].say(
      raftMethods[message.kind],
      prng.chance(1, 5) ? mutate(prng, body) : body,
    );
    if (prng.chance(1, 10))
      impostors.control.say(
        method.stateHash,
        encoded((writer) => {
          writer.varint(randomNumber(prng));
          writer.u32(prng.u32());
        }),
      );
    await world.run(prng.int(0, 6));
  }
  await world.run(2_000);
  // A node must stop when its cluster commits a feature level that it does not support.
  if (machine!.failure?.code === "LEVEL" && sent.some(hasUnsupportedLevel)) return;
  ensure(machine!.isRunning, `the node goes on: ${machine!.failure?.message}`);
  const answer = client.get("key");
  await world.until(() => answer.status !== undefined, "an answer");
  await machine!.stop();
  ensure(machine!.failure === undefined, `the node ends in order: ${machine!.failure?.message}`);
}

export const impostorTarget: FuzzTarget = { name: "impostor", run };
