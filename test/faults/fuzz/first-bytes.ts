/**
 * The main port of a real secure server gets the first bytes of all its protocols, valid or changed, in random pieces, and
 * in each way of dialling. Only a valid token inside of ordinary TLS may read the secret.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { newClusterKey } from "../../../src/cli/cert/key.ts";
import { makeKVClient } from "../../../src/client/kv-client.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { keyHolderServerName } from "../../../src/rpc/key-proof.ts";
import { assembleServer } from "../../../src/server/assembly/assemble.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { clusterLogin } from "../../../src/wire/users/login.ts";
import { open, type Way } from "../../e2e/security/main-port-stranger.ts";
import { DATA, frame, framed, greeting, HEADERS, requestBlock } from "../../support/http2-frames.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { getOf, hello } from "../../support/processes/stranger.ts";
import { hangMs, until } from "../../support/wait.ts";
import { requestFrames } from "../../unit/protocols/http/raw-http2.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";
import { mutate, randomBytes, splice } from "./mutate.ts";

const secret = "hunter2hunter2";
const encrypted: Way[] = [{}, { ALPNProtocols: ["http/1.1"] }];
const refused: Way[] = ["cleartext", { servername: keyHolderServerName }];
let scene: Awaited<ReturnType<typeof startScene>>;

async function startScene() {
  const [directory, port] = [mkdtempSync(`${tmpdir()}/kvraft-fuzz-`), freePorts(1)[0]!];
  const settings = {
    servers: [`127.0.0.1:${port}`],
    dataDir: `${directory}/data`,
    clusterKey: `${directory}/key`,
  };
  writeFileSync(settings.clusterKey, newClusterKey(), { mode: 0o600 });
  const { config } = parseServerConfig(JSON.stringify({ ...settings, secure: true }), "fuzz.yml");
  const errors: string[] = [];
  const server = await assembleServer(config, {
    log: (level, line) => void (level === "error" && errors.push(line)),
  });
  await until("authentication is enabled", () => server.services.member?.users.meta.isEnabled);
  const { db } = server.services.member!;
  const caller = { source: ownSource, login: clusterLogin, timeoutMs: hangMs, isGone: false };
  await db.changeUsers(caller, {
    type: "add-user",
    user: "root",
    hash: await Bun.password.hash("pw", { algorithm: "argon2id", memoryCost: 19_456, timeCost: 2 }),
  });
  await db.changeUsers(caller, { type: "grant-role", user: "root", role: "admin" });
  writeFileSync(`${directory}/ca`, server.security.siteTrust!.ca());
  const tls = { ca: `${directory}/ca` };
  const bystander = makeKVClient(settings.servers[0]!, {
    tls,
    user: "root",
    password: "pw",
    timeoutMs: hangMs,
  });
  await bystander.put("secret", secret);
  await bystander.roles.add("reader");
  await bystander.roles.grant("reader", "read", { key: "secret" });
  await bystander.users.add("reader", "pw");
  await bystander.users.grant("reader", "reader");
  const { token } = await bystander.auth.login("reader", "pw");
  const stop = async () => {
    await bystander.close();
    await server.stop();
    rmSync(directory, { recursive: true, force: true });
  };
  return { port, errors, bystander, token, stop };
}

/** Requests for the secret in both versions of HTTP, through etcd's gateway, and in gRPC. */
function requestsWith(token: string): Buffer[] {
  const head = `HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer ${token}\r\n`;
  const body = `{"key":"${btoa("secret")}"}`;
  return [
    Buffer.from(`GET /v1/kv/secret ${head}\r\n`),
    Buffer.from(`POST /v3/kv/range ${head}Content-Length: ${body.length}\r\n\r\n${body}`),
    Buffer.concat([greeting, requestFrames(1, "GET /v1/kv/secret", { Authorization: `Bearer ${token}` })]),
    Buffer.concat([
      greeting,
      requestFrames(1, "POST /v3/kv/range", { Authorization: `Bearer ${token}` }, false),
      frame(DATA, 1, 1, Buffer.from(body)),
    ]),
    Buffer.concat([
      greeting,
      frame(HEADERS, 4, 1, requestBlock("/etcdserverpb.KV/Range", { token })),
      frame(DATA, 1, 1, framed(encode("RangeRequest", { key: "secret" }))),
    ]),
  ];
}

const hasSecret = (bytes: Buffer): boolean => bytes.includes(secret) || bytes.includes(btoa(secret));

/** Sends the pieces one by one. Resolves with whether the secret has arrived before the connection or `waitMs` ended. */
async function readsSecret(way: Way, pieces: readonly Bytes[], waitMs: number): Promise<boolean> {
  const socket = open(scene.port, way).on("error", () => {});
  let received = Buffer.alloc(0);
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  socket.on("close", end).on("data", (bytes) => {
    received = Buffer.concat([received, bytes]);
    if (hasSecret(received)) end();
  });
  await Promise.race([
    ended,
    new Promise((resolve) => socket.on(way === "cleartext" ? "connect" : "secureConnect", resolve)),
  ]);
  socket.setNoDelay(true);
  for (const piece of pieces) {
    if (!socket.destroyed) socket.write(piece);
    await Bun.sleep(1);
  }
  const timer = setTimeout(end, waitMs);
  await ended;
  clearTimeout(timer);
  socket.destroy();
  return hasSecret(received);
}

function inPieces(prng: Prng, bytes: Bytes): Bytes[] {
  const cuts = [0, ...[1, 2, 3, 4, 5].filter(() => prng.chance(1, 3)), bytes.length];
  return cuts.slice(1).map((to, at) => bytes.subarray(cuts[at], to));
}

async function run(prng: Prng, note: (input: Bytes) => void): Promise<void> {
  const valid = prng.pick(requestsWith(scene.token));
  const strangers = [...requestsWith("A".repeat(64)), Buffer.concat([hello(), getOf("secret", 1)])];
  const other = prng.pick(strangers);
  const changed = prng.chance(1, 2)
    ? mutate(prng, other, prng.pick(strangers))
    : splice(
        other,
        0,
        prng.int(0, 4),
        prng.chance(1, 2) ? randomBytes(prng, 4) : prng.pick(strangers).subarray(0, 4),
      );
  note(changed);
  const [user, refusedUser, stranger] = await Promise.all([
    readsSecret(prng.pick(encrypted), inPieces(prng, valid), hangMs),
    readsSecret(prng.pick(refused), inPieces(prng, valid), 30),
    readsSecret(
      prng.pick([...encrypted, ...refused, { ALPNProtocols: ["h2"] }]),
      inPieces(prng, changed),
      30,
    ),
  ]);
  ensure(user, "a user is served, however the first bytes are divided");
  ensure(!refusedUser, "a token counts only inside of TLS, and not with the key holder's name");
  ensure(!stranger, "a client without credentials gets no data");
  ensure((await scene.bystander.get("secret")) !== undefined, "the server goes on");
  ensure(scene.errors.length === 0, `the server logs no error: ${scene.errors}`);
}

export const firstBytesTarget: FuzzTarget = {
  name: "first-bytes",
  run,
  async start() {
    scene = await startScene();
    return { [Symbol.asyncDispose]: scene.stop };
  },
};
