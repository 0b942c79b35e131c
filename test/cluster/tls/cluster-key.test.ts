/** Goal: with a cluster key, a stranger can neither dial a member nor answer as one, whatever it has recorded. */
import { expect, test } from "bun:test";
import { HmacKey } from "../../../src/env/crypto/hmac-key.ts";
import type { Dialer, Socket, SocketHandler } from "../../../src/env/net/net.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { Connection } from "../../../src/rpc/connection.ts";
import { withCredentials } from "../../../src/rpc/dial-credentials.ts";
import { type FrameKind, frameKind } from "../../../src/rpc/frame.ts";
import { type HelloPurpose, makeHello, noId } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { connectAll } from "../../../src/rpc/try-connect.ts";
import { helloTimeoutMs } from "../../../src/rpc/wire-limits.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

const secrets = {
  old: "o".repeat(32),
  next: "n".repeat(32),
  short: "s".repeat(31),
  line: `${"o".repeat(32)}\r\n`,
};

function start(machine: Machine, key: string, via?: Machine): void {
  for (const [path, secret] of Object.entries(secrets)) machine.files.set(path, toUtf8(secret));
  machine.start({ clusterKey: [key], ...(via && { me: 0, servers: [machine.address] }) }, via?.address);
}

async function startWorld(count: number): Promise<World> {
  const world = new World(count);
  for (const machine of world.machines) start(machine, "old");
  await world.until(() => world.leader !== undefined, "a leader");
  return world;
}

function logs(machine: Machine, text: string): Promise<void> {
  return machine.world.until(
    () => machine.lines.some((line) => line.includes(text)),
    `the log has "${text}"`,
  );
}

/** Dials the port `wanted` as a peer, on a network that leads to `port`. Returns why that fails, or "accepted". */
async function dial(
  world: World,
  port: number,
  secret: string | undefined,
  purpose: HelloPurpose = "form",
  wanted = 7001,
) {
  const newNonce = () => Uint8Array.from({ length: 16 }, () => world.prng.u32());
  const keys = secret === undefined ? undefined : { all: [new HmacKey(toUtf8(secret))], newNonce };
  const net: Dialer = { connect: (host, _, ...rest) => world.net.connect(host, port, ...rest) };
  const env = { clock: world.clock, net: withCredentials(net, { keys }) };
  const hello = makeHello({ clusterId: noId, nodeId: "00000000000000aa", role: "peer", purpose });
  const result = await world.wait(connectAll(env, { host: "sim", port: wanted }, hello, 1000));
  return result.ok ? "accepted" : result.text;
}

type Seen = [kind: FrameKind, method: number, body: Bytes];

/** A stranger's end of a connection. It keeps the frames that arrive. */
class Tap {
  readonly seen: Seen[] = [];
  isClosed = false;
  onFrame: (frame: Seen) => void = () => {};
  readonly #world: World;
  readonly #waiting: Seen[] = [];
  #connection: Connection | undefined;

  constructor(world: World, port?: number) {
    this.#world = world;
    if (port !== undefined)
      world.net.connect(
        "sim",
        port,
        (socket) => this.take(socket),
        () => {},
      );
  }

  get text(): string {
    return Buffer.concat(this.seen.map(([, , body]) => body)).toString("latin1");
  }

  take(socket: Socket): SocketHandler {
    this.#connection = new Connection(
      this.#world.clock,
      socket,
      {
        frame: (_, frame) => {
          this.seen.push([frame.kind, frame.method, frame.body().slice()]);
          this.onFrame(this.seen.at(-1)!);
        },
        closed: () => {
          this.isClosed = true;
        },
      },
      { side: "dialled" },
    );
    this.send();
    return this.#connection.link;
  }

  send(...frames: Seen[]): this {
    this.#waiting.push(...frames);
    if (this.#connection !== undefined)
      for (const frame of this.#waiting.splice(0)) this.#connection.queue(...frame);
    this.#connection?.flush();
    return this;
  }
}

/** Passes each connection to `port` on to the port `to`. `change` may alter each frame. Returns the pairs of ends. */
function relay(world: World, port: number, to: number, change = (frame: Seen) => frame) {
  const pairs: { fromDialler: Tap; fromListener: Tap }[] = [];
  world.net.listen("sim", port, (socket) => {
    const [fromDialler, fromListener] = [new Tap(world), new Tap(world, to)];
    fromDialler.onFrame = (frame) => fromListener.send(change(frame));
    fromListener.onFrame = (frame) => fromDialler.send(change(frame));
    pairs.push({ fromDialler, fromListener });
    return fromDialler.take(socket);
  });
  return pairs;
}

/** Changes one byte in the hello or in its answer. */
const withByte =
  (wanted: FrameKind, at: number, byte: number) =>
  ([kind, number, body]: Seen): Seen => [
    kind,
    number,
    kind === wanted && number === 0 ? body.with(at, byte) : body,
  ];

async function recorded() {
  const world = await startWorld(1);
  const pairs = relay(world, 9000, 7001);
  expect(await dial(world, 9000, secrets.old)).toBe("accepted");
  return { world, ...pairs[0]! };
}

test("a stranger's hello as a peer is refused for every purpose, without a key and with a wrong one", async () => {
  const world = await startWorld(1);
  for (const purpose of ["control", "bulk", "form", "join"] as const) {
    expect(await dial(world, 7001, undefined, purpose)).toContain("the dialling server has no cluster key");
    expect(await dial(world, 7001, secrets.next, purpose)).toContain("the proof of the cluster key is wrong");
  }
  await logs(world.leader!, "the proof of the cluster key is wrong");
});

test("the key is never sent, and a replayed challenge fails in both directions", async () => {
  const { world, fromDialler, fromListener } = await recorded();
  expect(fromDialler.text + fromListener.text).not.toContain(secrets.old.slice(0, 8));
  const replay = new Tap(world, 7001).send(...fromDialler.seen);
  await world.until(() => replay.isClosed, "the replay is closed");
  expect(replay.text).toContain("the proof of the cluster key is wrong");
  expect(replay.seen.map(([, number]) => number)).toEqual([method.challenge, 0]);
  world.net.listen("sim", 9001, (socket) => new Tap(world).send(...fromListener.seen).take(socket));
  expect(await dial(world, 9001, secrets.old)).toContain("has not proven that it knows the cluster key");
  world.net.listen("sim", 9002, (socket) => new Tap(world).send(fromListener.seen.at(-1)!).take(socket));
  expect(await dial(world, 9002, secrets.old)).toContain("has not proven that it knows the cluster key");
});

test("a peer that skips its proof, or never sends it, is dropped", async () => {
  const { world, fromDialler } = await recorded();
  const hello = fromDialler.seen[0]!;
  const silent = new Tap(world, 7001).send(hello);
  new Tap(world, 7001).send(hello, [frameKind.request, method.form, new Uint8Array()]);
  await logs(world.leader!, "did not answer the cluster key challenge with a proof");
  await world.until(() => silent.isClosed, "the silent peer is dropped", helloTimeoutMs + 100);
});

test("a proof does not fit a hello that was changed on its way", async () => {
  const world = await startWorld(1);
  const [purposeAt, join] = [7, 5];
  relay(world, 9000, 7001, withByte(frameKind.hello, purposeAt, join));
  expect(await dial(world, 9000, secrets.old)).toContain("the proof of the cluster key is wrong");
});

test("a stranger at a dead member's address cannot pass a dial on, nor tell the dialler that it was removed", async () => {
  const world = await startWorld(3);
  const [first, second, dead] = world.machines as [Machine, Machine, Machine];
  await world.run(500);
  dead.crash("kept");
  const [codeAt, removed] = [4, 7];
  relay(world, 7003, 7002, withByte(frameKind.helloReply, codeAt, removed));
  const text = "is at sim:7002, not at sim:7003";
  await logs(second, text);
  await logs(first, text);
  await world.wait(world.client().put("a", "1"));
  expect([first.failure, second.failure]).toEqual([undefined, undefined]);
});

test("only a server with the key joins, and a line end in the file does not matter", async () => {
  const world = await startWorld(1);
  const [without, wrong, right] = [world.add(), world.add(), world.add()];
  without.join(world.leader!);
  start(wrong, "next", world.leader);
  start(right, "line", world.leader);
  await logs(without, "Cannot join the cluster: only a server with the clusterKey");
  await logs(wrong, "the proof of the cluster key is wrong");
  await logs(right, "this server is a learner");
  const { members } = await world.wait(world.client().members());
  expect(members.map(({ address }) => address).toSorted()).toEqual(["sim:7001", "sim:7004"]);
});

test("a key is replaced in three rounds without an election, and the old key loses its connections", async () => {
  const world = await startWorld(3);
  const client = world.client();
  await world.run(1000);
  const terms = async () => (await world.wait(client.status())).map(({ term }) => term);
  const before = await terms();
  const pairs = relay(world, 9000, 7001);
  expect(await dial(world, 9000, secrets.old)).toBe("accepted");
  for (const clusterKey of [["old", "next"], ["next", "old"], ["next"]]) {
    expect(pairs[0]!.fromListener.isClosed).toBe(false);
    for (const machine of world.machines) {
      machine.server!.reload({ ...machine.config, clusterKey });
      await world.wait(client.increment("rounds"));
      await world.run(150);
    }
  }
  await world.run(700);
  expect(await terms()).toEqual(before);
  expect(pairs[0]!.fromListener.isClosed).toBe(true);
  expect(await dial(world, 7001, secrets.old)).toContain("the proof of the cluster key is wrong");
});

test("a missing or short key keeps a server from starting, and a running server keeps its old key", async () => {
  const machine = new World(1).machines[0]!;
  expect(() => start(machine, "none")).toThrow('cluster key "none": there is no such file');
  expect(() => start(machine, "ab".repeat(32))).toThrow("cluster key: there is no such file");
  expect(() => start(machine, "short")).toThrow("found 31 bytes, wanted at least 32");
  start(machine, "old");
  machine.files.delete("old");
  await logs(machine, "clusterKey stays as it was");
  expect(await dial(machine.world, 7001, secrets.old)).toBe("accepted");
});

test("a stranger at a dead member's address cannot place itself between two living members", async () => {
  const world = await startWorld(3);
  const [first, second, dead] = world.machines as [Machine, Machine, Machine];
  await world.run(500);
  dead.crash("kept");
  const pairs = relay(world, 7003, 7002);
  // While the second member restarts, the first one takes any address at which that member answers.
  for (let round = 0; round < 5; round++) {
    second.crash("kept");
    await world.run(300 + 70 * round);
    start(second, "old");
    first.crash("kept");
    start(first, "old");
    await world.run(500);
  }
  const seen = pairs.flatMap(({ fromListener }) => fromListener.seen);
  expect(seen.length).toBeGreaterThan(0);
  expect(seen.filter(([kind]) => kind !== frameKind.helloReply).length).toBe(0);
  expect(seen.filter(([, number]) => number === method.proof).length).toBe(0);
});

test("a stranger that is dialled for a join or a formation cannot use the proof at a member", async () => {
  const world = await startWorld(1);
  relay(world, 9000, 7001);
  for (const purpose of ["join", "form"] as const)
    expect(await dial(world, 9000, secrets.old, purpose, 9000)).toContain("is at sim:7001, not at sim:9000");
});

test("a server joins through another address of a member, and shows its proof only at the listed one", async () => {
  const world = await startWorld(1);
  const [alias, joiner] = [world.add(), world.add()];
  const pairs = relay(world, alias.address.port, 7001);
  start(joiner, "old", alias);
  await logs(joiner, "this server is a learner");
  expect(pairs.flatMap(({ fromDialler }) => fromDialler.seen.map(([, number]) => number))).not.toContain(
    method.proof,
  );
});
