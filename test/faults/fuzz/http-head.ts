/** The head of an HTTP request, its parameters and its credentials. Each is parsed, or refused with a status below 500. */

import { toUtf8 } from "../../../src/lib/bytes.ts";
import { parseParameters } from "../../../src/protocols/http/api/parameters.ts";
import { findRoute } from "../../../src/protocols/http/api/routes.ts";
import { parseAuthorization } from "../../../src/protocols/http/authorization.ts";
import { HttpError } from "../../../src/protocols/http1/http-error.ts";
import { http2HeadOf, parseRequestHead } from "../../../src/protocols/http1/request-head.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";
import { randomOrMutated } from "./mutate.ts";

const lines = [
  "PUT /v1/kv/a%2F%ff?ttl=1.5s&lease=keep",
  "GET /v1/kv?prefix=61&encoding=hex&limit=9",
  "DELETE /v1/users/a/roles/b",
];
const headers = [
  "Content-Length: 12",
  "Transfer-Encoding: chunked",
  "Authorization: Basic YTpi",
  "Authorization: Bearer a.b",
];

function asHttp1(text: string) {
  const head = parseRequestHead(text);
  ensure(!/\r(?!\n)|(?<!\r)\n/.test(text), "each line of a head ends with CR LF");
  const framings = text.match(/^\s*(content-length|transfer-encoding)\s*:/gim) ?? [];
  ensure(framings.length <= 1, "a head says only once where its body ends");
  return head;
}

function asHttp2(text: string) {
  const [first, ...others] = text.split("\r\n");
  const [method, path = ""] = first.replace(" HTTP/1.1", "").split(/ (.*)/s);
  const fields = others
    .map((line) => line.split(": "))
    .map(([name, value = ""]) => [name.toLowerCase(), value]);
  const head = http2HeadOf(new Map([...fields, [":method", method], [":path", path]]));
  ensure(!/[\0- ]/.test(head.path + head.query), "a URL has no blank and no control character");
  return head;
}

export const httpHeadTarget: FuzzTarget = {
  name: "http",
  run(prng, note) {
    const valid = [`${prng.pick(lines)} HTTP/1.1`, "Host: a", prng.pick(headers), prng.pick(headers)];
    const bytes = randomOrMutated(prng, () => toUtf8(valid.join("\r\n")));
    note(bytes);
    const text = Buffer.from(bytes).toString("latin1");
    try {
      const head = prng.chance(1, 3) ? asHttp2(text) : asHttp1(text);
      const { route, ofPath } = findRoute(head);
      parseParameters(ofPath, head.query, route.query ?? []);
      parseAuthorization(head.headers.get("authorization") ?? "");
    } catch (error) {
      if (!(error instanceof HttpError)) throw error;
      ensure(error.status < 500 && error.message.length < 1000, "a refusal is short, and blames the request");
    }
  },
};
