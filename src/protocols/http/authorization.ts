import { type Credential, passwordBytesMax, tokenBytesMax } from "../../api/calls/users.ts";
import { fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { nameBytesMax } from "../../wire/users/user-change.ts";
import { HttpError } from "../http1/http-error.ts";

/** Parses the header Authorization: a token or a password. Throws an HttpError, which never quotes the header. */
export function parseAuthorization(header: string): Credential {
  const [, scheme = "", text = ""] = /^(basic|bearer) +([!-~]{1,4096})$/i.exec(header) ?? [];
  if (scheme.toLowerCase() === "bearer" && text.length <= tokenBytesMax)
    return { type: "token", token: text };
  const pair = (scheme.toLowerCase() === "basic" && fromUtf8Strict(Buffer.from(text, "base64"))) || "";
  const colon = pair.indexOf(":");
  if (colon < 0)
    throw unauthenticated('The header Authorization must be "Bearer TOKEN", or "Basic" as curl -u sends it');
  return passwordOf(pair.slice(0, colon), pair.slice(colon + 1));
}

/**
 * Builds a password credential. Throws an HttpError if the password is empty, or if the name or the password is too long for
 * the native protocol.
 */
export function passwordOf(user: string, password: string): Credential {
  if (password === "" || toUtf8(user).length > nameBytesMax || toUtf8(password).length > passwordBytesMax)
    throw unauthenticated("The name or the password is wrong");
  return { type: "password", user, password };
}

/** The error for credentials that this member has not checked, because it did not know that authentication is enabled. */
export function usersUnknown(): HttpError {
  const text = "This member has not applied the newest users yet; try again, or use another member";
  return new HttpError(503, "ErrWrongLeader", text, "not-done");
}

export function unauthenticated(message: string): HttpError {
  return new HttpError(401, "ErrUnauthenticated", message);
}
