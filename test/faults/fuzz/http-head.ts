/** The head of an HTTP request, its parameters and its credentials. Each is parsed, or refused with a status below 500. */

import { toUtf8 } from "../../../src/lib/bytes.ts";
import { parseParameters } from "../../../src/protocols/http/api/parameters.ts";
import { findRoute } from "../../../src/protocols/http/api/routes.ts";
import { parseAuthorization } from "../../../src/protocols/http/authorization.ts";
import { HttpError } from "../../../src/protocols/http1/http-error.ts";
import { parseRequestHead } from "../../../src/protocols/http1/request-head.ts";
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

export const httpHeadTarget: FuzzTarget = {
  name: "http",
  run(prng, note) {
    const valid = [`${prng.pick(lines)} HTTP/1.1`, "Host: a", prng.pick(headers), prng.pick(headers)];
    const bytes = randomOrMutated(prng, () => toUtf8(valid.join("\r\n")));
    note(bytes);
    const text = Buffer.from(bytes).toString("latin1");
    try {
      const head = parseRequestHead(text);
      ensure(!/\r(?!\n)|(?<!\r)\n/.test(text), "each line of a head ends with CR LF");
      const framings = text.match(/^\s*(content-length|transfer-encoding)\s*:/gim) ?? [];
      ensure(framings.length <= 1, "a head says only once where its body ends");
      const { route, ofPath } = findRoute(head);
      parseParameters(ofPath, head.query, route.query ?? []);
      parseAuthorization(head.headers.get("authorization") ?? "");
    } catch (error) {
      if (!(error instanceof HttpError)) throw error;
      ensure(error.status < 500 && error.message.length < 1000, "a refusal is short, and blames the request");
    }
  },
};
