/**
 * The requests about users. Every node answers them. `head` is the head of rpc/request.ts.
 *
 *     Login        := head, credential          answer: name text, token text, lifeMs varint
 *     credential   := password 0, user text, password text | token 1, token text | certificate 2
 *     HashPassword := head, password text       answer: hash text
 *     Users        := head                      answer: text, a `UsersView` as JSON
 *
 * A login holds for the requests that arrive on its connection after its answer. A refused login leaves the earlier login
 * of the connection in place. Example, the credential of the user "a" with the password "bc": 00 01 61 02 62 63.
 */
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { type Access, nameBytesMax } from "./user-change.ts";

export type Credential =
  | { readonly type: "password"; readonly user: string; readonly password: string }
  | { readonly type: "token"; readonly token: string }
  /** The user is the name in the verified client certificate of the connection. */
  | { readonly type: "certificate" };

/** The answer to a login. */
export interface Grant {
  /** The name of the user. Empty if users are off and the credential belongs to no user: the client stays anonymous. */
  readonly name: string;
  /** A token for further logins, on any node. Empty unless the credential was a password. */
  readonly token: string;
  /** How long the new token, or the token of the credential, is still valid. 0 if there is neither. */
  readonly lifeMs: number;
}

/** The users and roles that the caller may see, sorted by name: all for an administrator, else the caller's own. */
export interface UsersView {
  readonly isEnabled: boolean;
  /** The name of the caller. Empty without a login. */
  readonly user: string;
  /** Whether the lists contain all users and roles. */
  readonly isComplete: boolean;
  /** Only with `isComplete`. If false, anybody can get around the users by connecting to this node as a server. */
  readonly checksPeers?: boolean;
  readonly users: readonly {
    readonly name: string;
    readonly roles: readonly string[];
    readonly hasPassword: boolean;
  }[];
  readonly roles: readonly {
    readonly name: string;
    /** A range without `endHex` has no end. */
    readonly permissions: readonly {
      readonly access: Access;
      readonly startHex: string;
      readonly endHex?: string;
    }[];
  }[];
}

/** The maximum length of a password, in bytes. It limits the memory of the logins that wait. */
export const passwordBytesMax = 1024;
/** The maximum length of a token, in bytes. The tokens of this version have 64. */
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
