/** The calls about logins and users. Any node answers them. */

import { method } from "../../rpc/method.ts";
import { passwordsLevel } from "../../wire/feature-level.ts";
import { type Access, decodeHash, nameBytesMax } from "../../wire/users/user-change.ts";
import { declareCall } from "../call.ts";
import { type Codec, codec } from "../codec.ts";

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
  /** Set for an administrator of a secure cluster, which refuses changes of the key holder's user. */
  readonly isSecure?: true;
  readonly users: readonly {
    readonly name: string;
    readonly roles: readonly string[];
    readonly hasPassword: boolean;
    /** Set while the user has two passwords. */
    readonly isRotating?: true;
    /** The generation of the newest password. Only administrators get it, and only if a rotation may name it (level 10). */
    readonly generation?: number;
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

export interface OwnPassword {
  readonly present: string;
  readonly next: string;
}

/** One host's use of a password, or of the tokens that the password has given. */
export interface PasswordUse {
  readonly host: string;
  /** In ms since 1970. */
  readonly lastUsedMs: number;
  /** Its open connections, and for HTTP and etcd's API its open watches and other streams. */
  readonly connections: number;
}

export interface PasswordUsesOfMember {
  /** When the member has started, in ms since 1970. It knows no earlier use. */
  readonly sinceMs: number;
  readonly uses: readonly PasswordUse[];
}

/** A member, with its answer or with why it was not asked. */
export type AskedMember = { readonly name: string; readonly address: string } & (
  | PasswordUsesOfMember
  | { readonly error: string }
);

export type PasswordUsesRequest =
  /** Asks all members for the older password of a user. */
  | { readonly type: "cluster"; readonly user: string }
  /** Asks only the receiver. It names the password, because the receiver may not know of the rotation yet. */
  | { readonly type: "member"; readonly principal: number; readonly generation: number };

/** The maximum length of a password, in bytes. It bounds the memory of queued logins. */
export const passwordBytesMax = 1024;
/** The maximum length of a login token, in bytes. Current tokens are 64 bytes long. */
export const tokenBytesMax = 1024;

const { text } = codec;
const [name, password, token] = [text(nameBytesMax), text(passwordBytesMax), text(tokenBytesMax)];
export const grantCodec = codec.struct<Grant>({ name, token, lifeMs: codec.varint });
const { struct, list, varint } = codec;
const askedMembers = list(
  struct<{ name: string; address: string; error: string } & PasswordUsesOfMember>({
    name: text(),
    address: text(),
    error: text(),
    sinceMs: varint,
    uses: list(struct<PasswordUse>({ host: text(), lastUsedMs: varint, connections: varint })),
  }),
);
const askedMembersCodec: Codec<AskedMember[]> = {
  write: (writer, members) =>
    askedMembers.write(
      writer,
      members.map((member) => ({ error: "", sinceMs: 0, uses: [], ...member })),
    ),
  read: (reader) =>
    askedMembers.read(reader).map(({ error, sinceMs, uses, ...named }) => ({
      ...named,
      ...(error === "" ? { sinceMs, uses } : { error }),
    })),
};
const rules = { route: "local" } as const;

export const userCalls = {
  /** An answered login applies to all later requests on its connection. A refused one leaves the earlier login in place. */
  login: declareCall({
    ...rules,
    id: method.login,
    request: codec.union<Credential>("a login has an unknown kind of credential", {
      password: { user: name, password },
      token: { token },
      certificate: {},
    }),
    response: grantCodec,
    permission: "login",
    unformed: "anonymous",
  }),
  hashPassword: declareCall({
    ...rules,
    id: method.hashPassword,
    request: password,
    response: { write: text().write, read: decodeHash },
    permission: "hash-password",
    isCheckedLater: true,
  }),
  changeOwnPassword: declareCall({
    ...rules,
    id: method.changeOwnPassword,
    request: codec.struct<OwnPassword>({ present: password, next: password }),
    response: codec.nothing,
    permission: "change-own-password",
    isCheckedLater: true,
    level: passwordsLevel,
    isChange: () => true,
  }),
  /** It needs no feature level, because it proposes only changes that each supported release applies. */
  revokeTokens: declareCall({
    ...rules,
    id: method.revokeTokens,
    request: codec.nothing,
    response: codec.nothing,
    permission: "revoke-tokens",
    isCheckedLater: true,
    since: "0.17.0",
    isChange: () => true,
  }),
  /** Asks which hosts have used the older password of a rotation. It needs no leader. */
  passwordUses: declareCall({
    ...rules,
    id: method.passwordUses,
    request: codec.union<PasswordUsesRequest>("a request for the uses of a password is of an unknown kind", {
      cluster: { user: name },
      member: { principal: varint, generation: varint },
    }),
    response: askedMembersCodec,
    permission: "list-users",
    servers: ["member"],
    needsUsers: true,
    since: "0.17.0",
  }),
  /** The answer is a `UsersView` as JSON. */
  users: declareCall({
    ...rules,
    id: method.users,
    request: codec.nothing,
    response: text(),
    permission: "users-status",
  }),
};
