import { concatBytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { type MeteredRequest, rangeEndOf } from "../../service/activity/metered-request.ts";
import type { Services } from "../../service/services.ts";
import { type KeyRange, rangeOfPrefix, rangeWithin } from "../../wire/key-range.ts";
import type { Login } from "../../wire/users/login.ts";
import type { HttpResponse } from "../http1/response.ts";
import type { ApiCall, Route } from "./api/route.ts";

export function meteredOf(
  { host, given, body, exchange }: Pick<ApiCall, "host" | "given" | "body" | "exchange">,
  route: Route,
  login: Login | undefined,
): MeteredRequest {
  const isRange = given.key === undefined && route.query?.includes("prefix") === true;
  const range = isRange ? rangeWithin(given.prefix, given.start, given.end) : undefined;
  return {
    protocol: "http",
    client: exchange.socket,
    login,
    arrivedMs: host.env.clock.monotonicMs(),
    key: given.key ?? range?.start,
    rangeEnd: range === undefined ? emptyBytes : rangeEndOf(range),
    isWrite: route.method !== "GET",
    movedBytes: body.length + (given.key?.length ?? 0),
    otherBytes: 0,
  };
}

/** Returns the keys of the lock that a request names. */
export function lockKeysOf({ name }: ApiCall["given"]): KeyRange | undefined {
  return name && rangeOfPrefix(concatBytes([name, toUtf8("/")]));
}

/** Counts the bytes of a response: at once, or while they are streamed. */
export function withCountedBody(
  response: HttpResponse,
  request: MeteredRequest,
  services: Services,
): HttpResponse {
  const { body } = response;
  if (typeof body !== "function") {
    request.movedBytes += body.length;
    return response;
  }
  return {
    ...response,
    body: (write) =>
      body((bytes) => {
        services.counter?.sentBytes(request, bytes.length);
        return write(bytes);
      }),
  };
}
