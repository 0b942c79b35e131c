/** Validates user names, role names, passwords and tokens. The error messages never contain a password or token. */

import { type Credential, passwordBytesMax, tokenBytesMax } from "../../api/calls/users.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { nameBytesMax } from "../../wire/users/user-change.ts";
import type { LoginOptions, Secret } from "../client-options.ts";

export function checkName(what: "user" | "role", name: unknown): string {
  return checkText(`name of the ${what}`, name, nameBytesMax);
}

export function checkPassword(password: unknown): string {
  return checkText("password", password, passwordBytesMax);
}

export function passwordCredential(user: unknown, password: unknown): Credential {
  return { type: "password", user: checkName("user", user), password: checkPassword(password) };
}

/** A credential, or a function that gives the present one. */
export type CredentialSource = Credential | (() => Promise<Credential>);

export function credentialOf({
  user,
  password,
  token,
  usesCertificate,
}: LoginOptions): CredentialSource | undefined {
  const hasUser = user !== undefined || password !== undefined;
  if (hasUser && token !== undefined)
    throw new TypeError(
      "Cannot log in with a token and a password at once: give token, or user and password",
    );
  if (hasUser) {
    checkName("user", user);
    return sourceOf(password, (text) => passwordCredential(user, text));
  }
  if (token !== undefined)
    return sourceOf(token, (text) => ({ type: "token", token: checkText("token", text, tokenBytesMax) }));
  return usesCertificate === true ? { type: "certificate" } : undefined;
}

function sourceOf(secret: Secret | undefined, make: (text: unknown) => Credential): CredentialSource {
  return typeof secret === "function" ? async () => make(await secret()) : make(secret);
}

function checkText(what: string, given: unknown, bytesMax: number): string {
  const bytes = typeof given === "string" ? toUtf8(given).length : 0;
  if (typeof given === "string" && bytes > 0 && bytes <= bytesMax) return given;
  const found = typeof given === "string" ? `${bytes} bytes` : typeof given;
  throw new TypeError(`Cannot use the ${what}: found ${found}, wanted a text of 1 to ${bytesMax} bytes`);
}
