/** Goal: with peerTls only the holder of a member's certificate acts as that member. One cluster serves all tests. */

import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import type { Join } from "../../../src/api/calls/members.ts";
import { TlsFiles } from "../../../src/env/crypto/tls-files.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { Listener } from "../../../src/rpc/listener.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { type CertificateFiles, days, TestCa } from "../../support/certificates.ts";
import { until } from "../../support/wait.ts";
import { host, listed, type Running, Stage } from "./stage.ts";

const stage = new Stage();
afterAll(() => stage.close());
const [ca, clientCa] = [
  await TestCa.make(`${stage.directory}/peers`),
  await TestCa.make(`${stage.directory}/clients`),
];
const { cert, key } = await clientCa.server();
const tls = { cert, key, clientCa: clientCa.ca };
const servers = ["alpha", "beta", "gamma"].map(listed);
const files = await Promise.all(servers.map(({ name }) => ca.server([name!, host])));
// The log is so short that a new member needs a state transfer.
const limits = {
  logTailEntries: 0,
  memtableBytes: 4096,
  segmentBytes: 8192,
  keyBytes: 100,
  valueBytes: 2000,
};
const nodes = files.map((own, me) =>
  stage.start({ me, servers, tls, limits, peerTls: { ...own, crl: ca.crl } }),
);
const alpha = nodes[0]!;
const client = stage.client(alpha.port, await clientCa.client("root"));
await client.put("a", "1");
const { clusterId, members } = await client.members();
const betaId = members.find(({ name }) => name === "beta")!.nodeId;
const start = { boot: { number: 99, id: "0123456789abcdef" }, term: 1, index: 1 };
const asBeta = {
  role: "peer",
  purpose: "control",
  clusterId,
  nodeId: betaId,
  start,
  level: supportedLevel,
} as const;
const mallory = await ca.server(["mallory", host]);

function reload(node: Running, change: Partial<CertificateFiles> & { crl?: string } = {}): void {
  Object.assign(node.config, { peerTls: { ...node.config.peerTls, ...change } });
  node.server.reload(node.config);
}

test.each([
  ["no TLS", async () => undefined, "give all members the setting peerTls"],
  ["no certificate", async () => ({ ca: ca.ca }), "requires a certificate"],
  ["a client certificate", () => ca.client("beta"), "the certificate is that of a client"],
  [
    "a certificate that lists no usage",
    () => ca.byOpenssl("beta", "-addext subjectAltName=DNS:beta"),
    "the certificate is that of a client",
  ],
  ["a certificate of another CA", async () => ({ cert, key, ca: ca.ca }), "not signed by a trusted CA"],
  ["an expired certificate", () => ca.server(["beta", host], days(-2, -1)), "has expired"],
])("a peer with %s is refused for every purpose", async (_, make, text) => {
  const shown = await make();
  for (const purpose of ["control", "bulk", "form", "join"] as const)
    expect(await stage.dial(alpha.peerPort, shown, { ...asBeta, purpose })).toContain(text);
  await alpha.logs(text);
});

test("the certificate of one member does not make its holder another member", async () => {
  const text = "the certificate is for gamma, 127.0.0.1, and the member is known as beta";
  expect(await stage.dial(alpha.peerPort, files[2], asBeta)).toContain(text);
});

test("a join neither renames another member nor takes a name that the certificate lacks", async () => {
  const end = await stage.connect(alpha.peerPort, mallory, { role: "peer", purpose: "join" });
  const answerTo = async (join: Pick<Join, "nodeId" | "name">) => {
    const result = await end.call(
      method.join,
      (body) => {
        encodeRequestHead(body, 20_000);
        adminCalls.join.request.write(body, { address: `${host}:1`, level: supportedLevel, ...join });
      },
      20_000,
    );
    return result.ok ? Buffer.from(result.body).toString() : result.text;
  };
  expect(await answerTo({ nodeId: betaId, name: "mallory" })).toContain("the member is known as beta");
  expect(await answerTo({ nodeId: "00000000000000aa", name: "omega" })).toContain(
    "the member is known as omega",
  );
  expect(await end.call(method.openSnapshot, () => {}, 20_000)).toMatchObject({ reason: "lost" });
});

test("a server does not start with a certificate that lacks its name", () => {
  const text = 'not for omega; make one with "kvraft cert server omega 127.0.0.1"';
  expect(() => stage.start({ servers: [listed("omega")], peerTls: mallory })).toThrow(text);
});

test("a server joins through a follower's port for clients, gets the state, and is cut off when revoked", async () => {
  for (let count = 0; count < 30; count++) await client.put(`k${count}`, "v".repeat(2000));
  const [entry, own] = [listed("delta"), await ca.server(["delta", host])];
  const via = nodes.find(({ server }) => !server.isLeader)!;
  const delta = stage.start({ servers: [entry], peerTls: own, limits }, via.port);
  await delta.logs("this server is a learner");
  const reader = stage.client(delta.port);
  await until("delta has the data", () =>
    reader.getStale("k29").then(
      ({ value }) => value,
      () => false,
    ),
  );
  await alpha.logs("connected to delta");
  await ca.revoke(own);
  for (const node of nodes) reload(node);
  await alpha.logs(`Cannot use ${host}:${delta.peerPort}: its certificate is revoked`);
  await delta.logs("the certificate of the dialling side is revoked");

  // The members do not send their log to another certificate that answers with the id of delta.
  await delta.server.stop();
  const { nodeId } = (await client.members()).members.find(({ name }) => name === "delta")!;
  const security = {
    tls: { files: new TlsFiles({ ...mallory, clientAuth: "required" }), role: "peer" },
  } as const;
  let frames = 0;
  const thief = new Listener(
    realEnv(),
    { host, port: delta.peerPort, roles: ["peer"], security },
    {
      greet: () => ({ clusterId, nodeId, start, keyBytesMax: 1, valueBytesMax: 1, leader: "" }),
      ...{ frame: () => void frames++, closed: () => {}, log: () => {} },
    },
  );
  await alpha.logs("the certificate is for mallory, 127.0.0.1, and the member is known as delta");
  await thief.close();
  expect(frames).toBe(0);
});

test("the CA is replaced in three rounds while the cluster takes writes", async () => {
  const next = await TestCa.make(`${stage.directory}/next`);
  const both = { ca: `${stage.directory}/both.crt`, crl: `${stage.directory}/both.crl` };
  for (const part of ["ca", "crl"] as const)
    writeFileSync(both[part], readFileSync(ca[part], "utf8") + readFileSync(next[part], "utf8"));
  const old = await stage.connect(alpha.peerPort, mallory, { role: "peer", purpose: "form" });
  const rounds = [
    async () => both,
    async (name: string) => ({ ...(await next.server([name, host])), ...both }),
    async () => ({ ca: next.ca, crl: next.crl }),
  ];
  for (const round of rounds) {
    expect(old.isConnected).toBe(true);
    for (const node of nodes) {
      reload(node, await round(node.server.address.name!));
      await client.increment("rounds");
    }
  }
  expect(await client.get("rounds")).toBe("9");
  await until("the connection of the old CA is closed", () => !old.isConnected);
  expect(await stage.dial(alpha.peerPort, { ...files[1]!, ca: next.ca }, asBeta)).toContain("not signed by");
});
