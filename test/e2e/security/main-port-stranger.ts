/** Tries every route and method on the main port of a secure server, without valid credentials. */
import { connect as connectHttp2 } from "node:http2";
import { connect as connectPlain } from "node:net";
import { connect as connectTls } from "node:tls";
import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { methodsByPath, methodsByRoute } from "../../../src/protocols/etcd/methods.ts";
import { routes } from "../../../src/protocols/http/api/routes.ts";
import { keyHolderServerName } from "../../../src/rpc/key-proof.ts";
import { framed } from "../../support/http2-frames.ts";

/** Options of node:tls, or no TLS. */
export type Way = Record<string, unknown> | "cleartext";

const host = "127.0.0.1";

export function open(port: number, way: Way) {
  if (way === "cleartext") return connectPlain({ host, port });
  return connectTls({ host, port, rejectUnauthorized: false, ...way });
}

/** Sends one request of HTTP/1.1. The status is NaN if the answer is none of HTTP. */
export function askHttp1(port: number, way: Way, line: string, { headers = {}, body = "" } = {}) {
  const all = { Host: "localhost", Connection: "close", "Content-Length": body.length, ...headers };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  const socket = open(port, way);
  socket.write(`${line} HTTP/1.1\r\n${lines.join("")}\r\n${body}`);
  let text = "";
  return new Promise<{ status: number; text: string; body: string }>((resolve) =>
    socket
      .on("data", (bytes) => {
        text += bytes.toString("latin1");
        // A stream of the gateway stays open after its first response.
        if (/chunked.*\r\n\r\n.*\}\n/s.test(text)) socket.destroy();
      })
      .on("error", () => {})
      .on("close", () => {
        const status = Number(/^HTTP\/1\.1 (\d+)/.exec(text)?.[1]);
        resolve({ status, text, body: text.slice(text.indexOf("\r\n\r\n") + 4) });
      }),
  );
}

export function openHttp2(port: number, way: Way) {
  const createConnection = () => open(port, way === "cleartext" ? way : { ALPNProtocols: ["h2"], ...way });
  const scheme = way === "cleartext" ? "http" : "https";
  const session = connectHttp2(`${scheme}://${host}:${port}`, { createConnection }).on("error", () => {});
  return Object.assign(session, { [Symbol.dispose]: () => session.destroy() });
}

/** Resolves with the first bytes of the response's body, or without any when the stream has ended. */
export function askHttp2(session, headers: Record<string, string>, body?: Uint8Array) {
  return new Promise<{
    status?: number;
    message?: string;
    resetCode?: number;
    data?: Buffer;
    fields?: object;
  }>((resolve) => {
    if (session.destroyed || session.closed) return resolve({});
    const stream = session.request(headers).on("error", () => {});
    const answer = {};
    const note = (fields) => {
      answer.status ??= fields[":status"];
      answer.fields ??= fields;
      answer.message = fields["grpc-message"] && decodeURIComponent(fields["grpc-message"]);
    };
    stream.on("response", note).on("trailers", note);
    stream.on("data", (data) => {
      resolve({ ...answer, data });
      stream.close();
    });
    stream.on("close", () => resolve({ ...answer, resetCode: stream.rstCode }));
    if (body !== undefined) stream.end(body);
  });
}

/** Like `askHttp1`, over HTTP/2. The body is only its first frame. */
export async function askLikeHttp1(port: number, way: Way, line: string, { headers = {}, body = "" } = {}) {
  using session = openHttp2(port, way);
  const [method, path] = line.split(" ");
  const sent = /GET|HEAD|DELETE/.test(method) ? undefined : Buffer.from(body);
  const {
    status,
    fields = {},
    data = "",
  } = await askHttp2(session, { ":method": method, ":path": path, ...headers }, sent);
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`);
  return { status: Number(status), text: `${lines.join("")}\r\n${data}`, body: `${data}` };
}

export function askGrpc(session, path: string, request: object, headers = {}) {
  const fields = { ":method": "POST", ":path": path, "content-type": "application/grpc", ...headers };
  return askHttp2(session, fields, framed(encode(methodsByPath.get(path)!.input, request)));
}

const probe = /^\/(live|ready)z|^\/health$/;
const otherPaths = ["/", "/console/script.js", "/console/editor.js", "/health", "/readyz/primary", "/v3/"];
const httpLines = [
  ...routes.map(({ method, path }) => `${method} ${path.replaceAll(/\{\w+\}/g, "00000000000000aa")}`),
  ...["/metrics", "/v1/kv/secret", "/v1/kv/secret?stale=1", ...otherPaths].flatMap((path) =>
    ["GET", "HEAD"].map((method) => `${method} ${path}`),
  ),
];
const publicFields = {
  "/version": /^(version|commit|runtime|etcdserver|etcdcluster|storage|kvraft)$/,
  "/v1/auth": /^(usersOn|writesAllowed)$/,
};
/** Fields that make each method do something. A message takes those that it knows. */
const request = { key: "secret", name: "secret", user: "root", role: "root", TTL: 60n, serializable: true };
const requestsOf = (input: string) =>
  input === "WatchRequest"
    ? [{ createRequest: { key: "secret", startRevision: 1 } }, { progressRequest: {} }]
    : [input === "AuthenticateRequest" ? { name: "nobody", password: "x".repeat(5000) } : request];
const jsonOf = (draft) =>
  JSON.stringify(draft, (name, value) =>
    name === "key" ? btoa(value) : typeof value === "bigint" ? `${value}` : value,
  );

/** What a response of etcd's API may have: the ids of the native hello, that a login is needed, and a watch's refusal. */
const harmless = /^(cluster_?id|member_?id|enabled|watch_?id|created|canceled|cancel_?reason|status)$/i;

function revealedBy(value, name = ""): string[] {
  if (typeof value === "object" && value !== null && !(value instanceof Uint8Array))
    return Object.entries(value).flatMap(([key, each]) => revealedBy(each, key));
  return !value || value.length === 0 || harmless.test(name) ? [] : [`${name}=${value}`];
}

async function byHttp(
  askHttp: typeof askHttp1,
  port: number,
  way: Way,
  headers: object,
  isServing: boolean,
): Promise<string[]> {
  const found: string[] = [];
  for (const line of httpLines) {
    const path = line.split(" ")[1]!;
    const { status, text, body } = await askHttp(port, way, line, { headers });
    if (/^www-authenticate: basic/im.test(text)) found.push(`${line}: a challenge for Basic`);
    if (/^kvraft-(?!cluster:|time:)/im.test(text)) found.push(`${line}: ${text}`);
    if (!(status < 400) || probe.test(path) || path === "/openapi.json") continue;
    const isPublic =
      path in publicFields && Object.keys(JSON.parse(body)).every((key) => publicFields[path].test(key));
    if (!isPublic) found.push(`${line}: ${body}`);
  }
  const calls = [...methodsByRoute].flatMap(([route, { input }]) =>
    requestsOf(input).map((draft) => [route, draft]),
  );
  // A member that is not ready lets each of these wait, so they run at once.
  const ask = async ([route, draft]) => {
    const { status, body } = await askHttp(port, way, `POST /v3/${route}`, { headers, body: jsonOf(draft) });
    if (/127\.0\.0\.1/.test(body)) found.push(`${route}: ${body}`);
    const { error: _, ...rest } = status === 200 ? JSON.parse(/\{.*\}/.exec(body)![0]) : {};
    found.push(...revealedBy(rest).map((field) => `${route}: ${field}`));
  };
  if (isServing) for (const call of calls) await ask(call);
  else await Promise.all(calls.map(ask));
  return found;
}

async function byGrpc(port: number, way: Way, headers: object): Promise<string[]> {
  const found: string[] = [];
  using session = openHttp2(port, way);
  for (const [path, { input, output }] of methodsByPath)
    for (const draft of requestsOf(input)) {
      const { data } = await askGrpc(session, path, draft, headers);
      if (data)
        found.push(...revealedBy(decode(output, data.subarray(5))).map((field) => `${path}: ${field}`));
    }
  return found;
}

/**
 * Returns all that the port has told beyond the probes, the version, the OpenAPI document, and that a login is needed.
 * `isServing` is false while the server takes no clients of etcd's API.
 */
export async function whatMainPortTells(port: number, isServing = true): Promise<string[]> {
  const ways: Way[] = [{}, "cleartext", { servername: keyHolderServerName }];
  // A request for progress gets no answer.
  const timeout = { "grpc-timeout": "2S" };
  const attempts = ways.flatMap((way) =>
    [timeout, { ...timeout, authorization: `Bearer ${"A".repeat(64)}` }].flatMap((headers) => [
      ...[askHttp1, askLikeHttp1].map((ask) => byHttp(ask, port, way, headers, isServing || way !== ways[0])),
      // Such a server does not answer the preface of gRPC.
      isServing || way !== ways[0] ? byGrpc(port, way, headers) : [],
    ]),
  );
  return (await Promise.all(attempts)).flat();
}
