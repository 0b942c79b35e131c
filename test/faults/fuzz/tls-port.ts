/**
 * A real server with TLS on both ports and a cluster key, on real sockets. It gets corrupted handshakes, frames from a client
 * without a certificate, from one with a certificate, and from an authenticated peer. It must go on answering.
 */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import * as net from "node:net";
import * as nodeTls from "node:tls";
import { realClientEnv } from "../../../src/env/client-env.ts";
import { TlsFiles } from "../../../src/env/crypto/tls-files.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, concatBytes } from "../../../src/lib/bytes.ts";
import { type DialOutcome, dial } from "../../../src/rpc/dial.ts";
import { FrameParser, frameKind } from "../../../src/rpc/frame.ts";
import { decodeHelloReply, makeHello } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { helloBytesMax } from "../../../src/rpc/wire-limits.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { host, Stage } from "../../cluster/tls/stage.ts";
import { TestCa } from "../../support/certificates.ts";
import { until } from "../../support/wait.ts";
import { drawFrame, drawStream } from "./connection.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";
import { mutate } from "./mutate.ts";

const timeoutMs = 30_000;
let scene: Awaited<ReturnType<typeof startScene>>;

async function startScene() {
  const stage = new Stage();
  const own = await (await TestCa.make(stage.directory)).server();
  const clusterKey = `${stage.directory}/cluster.key`;
  writeFileSync(clusterKey, "k".repeat(32));
  const node = stage.start({
    tls: { cert: own.cert, key: own.key, clientCa: own.ca },
    peerTls: own,
    clusterKey,
  });
  await until("a leader", () => node.server.isLeader);
  const contexts = { known: new TlsFiles(own).context, stranger: new TlsFiles({ ca: own.ca }).context };
  return {
    stage,
    node,
    contexts,
    bystander: await stage.connect(node.port, own),
    clientHello: await recordClientHello(),
  };
}

/** Returns the first record of a real TLS handshake. */
async function recordClientHello(): Promise<Bytes> {
  const server = net.createServer().listen(0, host);
  await once(server, "listening");
  const client = nodeTls.connect((server.address() as net.AddressInfo).port, host).on("error", () => {});
  const [socket] = await once(server, "connection");
  const [bytes] = await once(socket, "data");
  for (const each of [socket, client]) each.destroy();
  server.close();
  return Uint8Array.from(bytes);
}

/** Sends `bytes`, inside of TLS if `as` is given, and ends or resets the connection. Returns what the server has sent. */
function exchange(port: number, bytes: Bytes, isReset: boolean, as?: "known" | "stranger"): Promise<Bytes> {
  const received: Bytes[] = [];
  return new Promise((resolve, reject) => {
    realClientEnv().net.connect(
      host,
      port,
      (socket) => {
        let timer: Timer | undefined;
        const send = () => {
          // A request that waits would keep the connection open for seconds. The handshake may take any time.
          timer = setTimeout(() => socket.terminate(), 200);
          socket.write(bytes);
          if (isReset) socket.terminate();
          else socket.shutdown();
        };
        if (as === undefined) send();
        else
          socket.startTls!(scene.contexts[as], host, (failure) =>
            failure ? reject(new Error(failure.text)) : send(),
          );
        const closed = () => {
          clearTimeout(timer);
          resolve(concatBytes(received));
        };
        return { data: (chunk) => received.push(chunk), drain() {}, ended: () => socket.shutdown(), closed };
      },
      reject,
    );
  });
}

/** Dials with the credentials of the server itself, and sends `bytes` after the handshake. */
async function sendAsPeer(prng: Prng, bytes: Bytes): Promise<void> {
  const { node, bystander } = scene;
  const hello = makeHello({
    ...{
      role: "peer",
      purpose: prng.pick(["control", "bulk", "form", "join"] as const),
      level: supportedLevel,
    },
    ...{ clusterId: bystander.clusterId, nodeId: "00000000000000b2" },
    start: { boot: { number: 1, id: "00000000000000c3" }, term: 0, index: 0 },
  });
  const closed = Promise.withResolvers<void>();
  const owner = { frame() {}, closed: () => closed.resolve() };
  const outcome = await new Promise<DialOutcome<unknown>>((done) =>
    dial(
      node.server.security.env,
      { host, port: node.peerPort },
      hello,
      timeoutMs,
      owner,
      { side: "dialled" },
      done,
    ),
  );
  ensure(outcome.ok, `the server accepts a peer with credentials: ${!outcome.ok && outcome.text}`);
  outcome.connection.link.writer.raw(bytes);
  outcome.connection.close("the case is over");
  await closed.promise;
}

function ensureRefused(answer: Bytes): void {
  const parser = new FrameParser(helloBytesMax);
  parser.feed(answer);
  for (let frame = parser.next(); frame !== undefined; frame = parser.next())
    ensure(
      frame.kind === frameKind.helloReply && decodeHelloReply(frame.reader()).code !== "accepted",
      "a stranger gets only a refusal",
    );
}

async function run(prng: Prng, note: (input: Bytes) => void): Promise<void> {
  const { node, bystander, clientHello } = scene;
  const [port, isReset] = [prng.pick([node.port, node.peerPort]), prng.chance(1, 4)];
  const frames = concatBytes(Array.from({ length: prng.int(1, 6) }, () => drawFrame(prng)));
  const stream = drawStream(prng);
  note(concatBytes([stream, frames]));
  const handshake = prng.chance(1, 4)
    ? concatBytes([clientHello, stream])
    : mutate(prng, clientHello, stream);
  await Promise.all([
    exchange(port, handshake, isReset),
    exchange(port, stream, isReset).then(ensureRefused),
    exchange(port, stream, isReset, "stranger").then(ensureRefused),
    exchange(port, stream, isReset, "known"),
    sendAsPeer(prng, prng.chance(1, 4) ? mutate(prng, frames) : frames),
  ]);
  const result = await bystander.call(
    method.isLeader,
    (body) => encodeRequestHead(body, timeoutMs),
    timeoutMs,
  );
  ensure(result.ok, `the server goes on: ${node.lines.slice(-3).join("\n")}`);
}

export const tlsPortTarget: FuzzTarget = {
  name: "tls-port",
  run,
  async start() {
    scene = await startScene();
    return { [Symbol.asyncDispose]: () => scene.stage.close() };
  },
};
