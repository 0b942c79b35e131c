/**
 * A token proves to any node of one cluster that a user has logged in. The nodes store nothing about it.
 *
 *     token  := base64url of (claims, HMAC-SHA-256 of the claims)           64 characters
 *     claims := principal u32, userGeneration u32, expiresMs u53          expiresMs is odd if etcd's API has issued it
 */
import { HmacKey } from "../../env/crypto/hmac-key.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { ByteReader, ByteWriter } from "../../lib/codec.ts";
import type { Login } from "../../wire/users/login.ts";
import type { SigningKey } from "../../wire/users/user-rows.ts";

const claimsBytes = 16;

/** Returns the expiry for a token that ends at `atMs`, or 1 ms earlier. It tells who has issued the token. */
export function markedExpiry(atMs: number, isEtcdApi: boolean): number {
  return isFromEtcdApi(atMs) === isEtcdApi ? atMs : atMs - 1;
}

export function isFromEtcdApi(expiresMs: number): boolean {
  return expiresMs % 2 === 1;
}

export function isSignedByListedKey({ keyMadeAtMs }: Login, { signingKeys }: ReadonlyUserTable): boolean {
  const oldestKeyMs = signingKeys.at(-1)?.madeAtMs ?? Number.POSITIVE_INFINITY;
  return (keyMadeAtMs ?? oldestKeyMs) >= oldestKeyMs;
}

export function signToken(
  { principal, userGeneration }: Login,
  expiresMs: number,
  { secret }: SigningKey,
): string {
  const writer = new ByteWriter(48);
  writer.u32(principal);
  writer.u32(userGeneration);
  writer.u53(expiresMs);
  writer.raw(new HmacKey(secret).sign(writer.view()));
  return Buffer.from(writer.view()).toString("base64url");
}

/** Verifies and decodes a token. Returns undefined unless one of `keys` has signed it. Does not check for expiry. */
export function claimsOf(
  token: string,
  keys: readonly SigningKey[],
): (Login & { readonly expiresMs: number }) | undefined {
  if (!/^[\w-]{64}$/.test(token)) return undefined;
  const bytes = Buffer.from(token, "base64url");
  const [claims, signature] = [bytes.subarray(0, claimsBytes), bytes.subarray(claimsBytes)];
  const key = keys.find(({ secret }) => new HmacKey(secret).hasSigned(claims, signature));
  if (key === undefined) return undefined;
  const reader = new ByteReader(claims);
  return {
    principal: reader.u32(),
    userGeneration: reader.u32(),
    expiresMs: reader.u53(),
    keyMadeAtMs: key.madeAtMs,
  };
}

/** Returns the value of `Login.lastReset` for a token that is verified now. */
export function lastResetOf({ meta }: ReadonlyUserTable): string {
  return meta.resets.at(-1) ?? "";
}
