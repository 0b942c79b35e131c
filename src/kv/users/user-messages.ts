/**
 * The wire format of requests about users. Any node answers them. `head` is the common request header (rpc/request.ts).
 *
 *     Login        := head, credential          answer: name text, token text, lifeMs varint
 *     credential   := password 0, user text, password text | token 1, token text | certificate 2
 *     HashPassword := head, password text       answer: hash text
 *     Users        := head                      answer: text, a `UsersView` as JSON
 *
 * The first byte of a credential is its type: 0 for a password, 1 for a token, 2 for a certificate. Example: the credential
 * of the user "a" with the password "bc" is 00 01 61 02 62 63.
 *
 * Once a login is answered, it applies to all later requests on its connection. A refused login leaves the earlier login of
 * the connection in place.
 */
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { type Access, nameBytesMax } from "./user-change.ts";

export type Credential =
  | { readonly type: "password"; readonly user: string; readonly password: string }
  | { readonly type: "token"; readonly token: string }
  /** Logs in as the user named in the connection's verified client certificate. */
  | { readonly type: "certificate" };

/** The answer to a login. */
export interface Grant {
  /**
   * The name of the user who has logged in. Empty if the login is anonymous, which happens when authentication is off and
   * the user does not exist.
   */
  readonly name: string;
  /** A token with which the client can log in again, on any node. Empty unless this login used a password. */
  readonly token: string;
  /** The remaining lifetime, in ms, of the token that this login has issued or used. 0 if no token is involved. */
  readonly lifeMs: number;
}

/** Users and roles, sorted by name. An administrator sees all of them. Other users see only themselves and their roles. */
export interface UsersView {
  readonly isEnabled: boolean;
  /** The name of the caller. Empty without a login. */
  readonly user: string;
  /** True if `users` and `roles` list all that exist, and not only the caller's own. */
  readonly isComplete: boolean;
  /**
   * Whether this node authenticates its peers. If not, anybody can bypass the permissions by connecting as a server.
   * Only administrators get this field.
   */
  readonly checksPeers?: boolean;
  readonly users: readonly {
    readonly name: string;
    readonly roles: readonly string[];
    readonly hasPassword: boolean;
  }[];
  readonly roles: readonly {
    readonly name: string;
    /** The key ranges that the role may access, in hexadecimal. A range without `endHex` has no upper bound. */
    readonly permissions: readonly {
      readonly access: Access;
      readonly startHex: string;
      readonly endHex?: string;
    }[];
  }[];
}

/** The maximum length of a password, in bytes. It bounds the memory of queued logins. */
export const passwordBytesMax = 1024;
/** The maximum length of a login token, in bytes. Current tokens are 64 bytes long. */
export const tokenBytesMax = 1024;
const types = ["password", "token", "certificate"] as const;

export function encodeCredential(writer: ByteWriter, credential: Credential): void {
  writer.u8(types.indexOf(credential.type));
  if (credential.type === "token") writer.text(credential.token);
  if (credential.type !== "password") return;
  writer.text(credential.user);
  writer.text(credential.password);
}

export function decodeCredential(reader: ByteReader): Credential {
  const type = types[reader.u8()];
  if (type === undefined) throw new DecodeError("a login has an unknown kind of credential");
  if (type === "certificate") return { type };
  if (type === "token") return { type, token: reader.text(tokenBytesMax) };
  return { type, user: reader.text(nameBytesMax), password: reader.text(passwordBytesMax) };
}

export function encodeGrant(writer: ByteWriter, { name, token, lifeMs }: Grant): void {
  writer.text(name);
  writer.text(token);
  writer.varint(lifeMs);
}

export function decodeGrant(reader: ByteReader): Grant {
  return { name: reader.text(nameBytesMax), token: reader.text(tokenBytesMax), lifeMs: reader.varint() };
}
