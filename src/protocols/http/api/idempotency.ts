/** What makes a write repeatable: Idempotency-Key (draft-ietf-httpapi-idempotency-key-header), or Kvraft-Session. */
import { type CallOptions, idempotencyOption, sessionOption } from "../../../client/call-options.ts";
import { Sha256 } from "../../../env/crypto/sha-256.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { fingerprintBytes, idempotencyKeyBytes, type SessionStamp } from "../../../wire/command-head.ts";
import { leaseIdAt } from "../../../wire/lease/lease-id.ts";
import { badRequest, type HttpError, quoted } from "../../http1/http-error.ts";
import type { HttpRequestHead } from "../../http1/request-head.ts";
import type { GivenParameters } from "./parameters.ts";
import type { ApiCall, Route } from "./route.ts";

export const idempotencyKeyLengthMax = 255;
export const sessionPattern = "^([A-Za-z0-9_-]{16,64}), ?([1-9][0-9]{0,14}), ?(0|[1-9][0-9]{0,14})$";

const stringCharacter = String.raw`(?:[ !#-[\]-~]|\\["\\])`;
const parameter = String.raw`; *[a-z*][a-z\d_.*-]*(?:=(?:"${stringCharacter}*"|[!#-+\--:<-~]+))?`;
/**
 * A string of RFC 8941 with any parameters, or a key without the quotes. The latter has no comma, which is what joins two
 * headers of one name.
 */
const keyForm = new RegExp(String.raw`^(?:"(${stringCharacter}+)"(?:${parameter})*|([!#-+\--~]+))$`);
const sessionForm = new RegExp(sessionPattern);
/** Bounds the work of `keyForm`. */
const keyHeaderLengthMax = 2048;

/**
 * Returns what makes the request's write repeatable: an idempotency key, a session's stamp, or nothing. Throws an HttpError
 * if the header is malformed, or the route cannot honour it.
 */
export function repeatableBy(
  route: Route,
  headers: ApiCall["headers"],
  given: GivenParameters,
): string | SessionStamp | undefined {
  const [key, session] = [headers.get("idempotency-key"), headers.get("kvraft-session")];
  const runsEachTime = route.method === "GET" || route.isPublic || route.runsEachTime || given.dryRun;
  if (session === undefined && (key === undefined || runsEachTime)) return undefined;
  if (session !== undefined && key !== undefined)
    throw badRequest("Kvraft-Session and Idempotency-Key do not go together; send only one of them");
  if (!route.isOneCommand) throw notHonoured({ headers }, `${route.method} ${route.path}`);
  return session === undefined ? keyOf(key!) : stampOf(session, given);
}

function keyOf(text: string): string {
  const [, inQuotes, bare] = (text.length <= keyHeaderLengthMax && keyForm.exec(text)) || [];
  const key = inQuotes?.replaceAll(/\\(.)/g, "$1") ?? bare;
  if (key !== undefined && key.length <= idempotencyKeyLengthMax) return key;
  const wanted = `one key of 1 to ${idempotencyKeyLengthMax} ASCII characters, such as a UUID`;
  throw badRequest(`Idempotency-Key is ${quoted(text)}, must be ${wanted}`);
}

function stampOf(text: string, { cluster }: GivenParameters): SessionStamp {
  const [, name, number, born] = sessionForm.exec(text) ?? [];
  if (name === undefined) {
    const wanted =
      '"NAME, NUMBER, BORN": 16 to 64 letters, digits, - or _; a number from 1 on; and a time from Kvraft-Time';
    throw badRequest(`Kvraft-Session is ${quoted(text)}, must be ${wanted}`);
  }
  // An older member would ignore the header, and apply each repeat. It refuses the parameter.
  if (cluster === undefined)
    throw badRequest(
      "Kvraft-Session needs the parameter cluster; the header Kvraft-Cluster of an answer has the id",
    );
  return { name, sequence: Number(number), acknowledged: Number(number) - 1, bornMs: Number(born) };
}

export function notHonoured(
  { headers }: Pick<ApiCall, "headers">,
  what: string,
  remedy = "leave the header out",
): HttpError {
  const header = headers.has("kvraft-session") ? "Kvraft-Session" : "Idempotency-Key";
  return badRequest(`${what} cannot honour ${header}; ${remedy}`);
}

/** Returns the options that give the key or the stamp to the one write of a request. */
export function writeOptionsOf(
  key: string | SessionStamp,
  { method, path, query, headers }: HttpRequestHead,
  body: Bytes,
): CallOptions {
  if (typeof key !== "string") return { [sessionOption]: key };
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

/** Whether the request has an idempotency key or a session, and so must be one command. */
export function isRepeatable(call: ApiCall): boolean {
  return hasIdempotencyKey(call) || call.writeOptions[sessionOption] !== undefined;
}

/** The result of a grant lacks the id of the lease, so each repeat of the request must choose the same id. */
export function repeatableLeaseIdOf({ writeOptions, login }: ApiCall): string | undefined {
  const session = writeOptions[sessionOption];
  const seed = session
    ? `${session.name} ${session.sequence} ${session.bornMs} `
    : writeOptions[idempotencyOption]?.fingerprint;
  if (seed === undefined) return undefined;
  const hash = new Sha256();
  hash.update(seed);
  hash.update(`${login?.principal}`);
  return leaseIdAt(0, BigInt(`0x${hash.digestHex()}`)).toString(16);
}
