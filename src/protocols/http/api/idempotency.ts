/** The header Idempotency-Key (draft-ietf-httpapi-idempotency-key-header). */
import { type CallOptions, idempotencyOption } from "../../../client/call-options.ts";
import { Sha256 } from "../../../env/crypto/sha-256.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { fingerprintBytes, idempotencyKeyBytes } from "../../../wire/command-head.ts";
import { leaseIdAt } from "../../../wire/lease/lease-id.ts";
import { badRequest, type HttpError, quoted } from "../../http1/http-error.ts";
import type { HttpRequestHead } from "../../http1/request-head.ts";
import type { ApiCall, Route } from "./route.ts";

export const idempotencyKeyLengthMax = 255;

/**
 * A string of RFC 8941, or a key without the quotes. The latter has no comma, which is what joins two headers of one name.
 */
const keyForm = /^(?:"((?:[ !#-[\]-~]|\\["\\])+)"|([!#-+\--~]+))$/;

/** Returns the key of a request that may change something. Throws if the route cannot honour it. */
export function idempotencyKeyOf(route: Route, headers: ApiCall["headers"]): string | undefined {
  const text = headers.get("idempotency-key");
  if (text === undefined || route.method === "GET" || route.isPublic) return undefined;
  if (!route.headers?.includes("Idempotency-Key")) throw notHonoured(`${route.method} ${route.path}`);
  const [, inQuotes, bare] = keyForm.exec(text) ?? [];
  const key = inQuotes?.replaceAll(/\\(.)/g, "$1") ?? bare;
  if (key !== undefined && key.length <= idempotencyKeyLengthMax) return key;
  const wanted = `one key of 1 to ${idempotencyKeyLengthMax} ASCII characters, such as a UUID`;
  throw badRequest(`Idempotency-Key is ${quoted(text)}, must be ${wanted}`);
}

export function notHonoured(what: string, remedy = "leave the header out"): HttpError {
  return badRequest(`${what} cannot honour Idempotency-Key; ${remedy}`);
}

/** Returns the options that give the key to the one write of a request. */
export function writeOptionsOf(
  key: string,
  { method, path, query, headers }: HttpRequestHead,
  body: Bytes,
): CallOptions {
  const [ofKey, ofRequest] = [new Sha256(), new Sha256()];
  ofKey.update(key);
  // Only the hash of the key is stored. So the key in the fingerprint keeps a reader of the files from guessing the body.
  ofRequest.update(
    JSON.stringify([key, method, path, query, headers.get("if-match"), headers.get("if-none-match")]),
  );
  ofRequest.update(body);
  return {
    [idempotencyOption]: {
      key: ofKey.digest().subarray(0, idempotencyKeyBytes),
      fingerprint: ofRequest.digest().subarray(0, fingerprintBytes),
    },
  };
}

export function hasIdempotencyKey({ writeOptions }: ApiCall): boolean {
  return writeOptions[idempotencyOption] !== undefined;
}

/** The result of a grant lacks the id of the lease, so each repeat of the request must choose the same id. */
export function repeatableLeaseIdOf({ writeOptions, login }: ApiCall): string | undefined {
  const stamp = writeOptions[idempotencyOption];
  if (stamp === undefined) return undefined;
  const hash = new Sha256();
  hash.update(stamp.fingerprint);
  hash.update(`${login?.principal}`);
  return leaseIdAt(0, BigInt(`0x${hash.digestHex()}`)).toString(16);
}
