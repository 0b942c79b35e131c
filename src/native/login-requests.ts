import { changesRole, decodeStandbyRequest } from "../kv/standby/standby-messages.ts";
import { clusterLogin, type Login } from "../kv/users/login.ts";
import type { PlainRequestType } from "../kv/users/permissions.ts";
import { decodeCredential, encodeGrant, passwordBytesMax } from "../kv/users/user-messages.ts";
import { ByteReader } from "../lib/codec.ts";
import type { Connection } from "../rpc/connection.ts";
import { decodeChangeMembers, decodeJoin } from "../rpc/member-messages.ts";
import { method } from "../rpc/method.ts";
import { isForwarded, isStale, type RequestHead } from "../rpc/request.ts";
import type { Logins } from "../service/access/logins.ts";
import type { Problem } from "../service/command-limits.ts";
import type { ConnectionInfo } from "./connection-info.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/**
 * Returns the login under which a request runs, or undefined if the request is anonymous.
 * - A client's request uses the login of its connection. A user named in the request's header is ignored.
 * - A peer's own request uses `clusterLogin`.
 * - A request that a peer forwards for a client uses the user named in the header (`head`).
 */
export function senderOf({ context }: Connection<ConnectionInfo>, head: RequestHead): Login | undefined {
  if (context?.peer === undefined) return context?.login;
  if ((head.options & isForwarded) === 0) return clusterLogin;
  return head.principal === 0 ? undefined : head;
}

/**
 * Maps an RPC method to its name in the permission check. Reads, writes and watches are not listed, because
 * `RequestProcessor` checks them itself. The server refuses any other method that is missing here.
 */
export const typesOfMethods: ReadonlyMap<number, PlainRequestType> = new Map([
  [method.isLeader, "is-leader"],
  [method.status, "status"],
  [method.revisionBefore, "revision-before"],
  [method.formCluster, "status"],
  [method.members, "members"],
  [method.changeMembers, "change-members"],
  [method.transferLeader, "transfer-leader"],
  [method.openSnapshot, "snapshot"],
  [method.readSnapshot, "snapshot"],
  [method.scrub, "scrub"],
  [method.activity, "activity"],
  [method.usage, "usage"],
  [method.standby, "standby"],
  [method.feed, "snapshot"],
  [method.join, "join"],
  [method.permit, "join"],
  [method.login, "login"],
  [method.hashPassword, "hash-password"],
  [method.users, "users-status"],
]);

/**
 * Decodes a request's arguments for the audit log, without advancing the given reader. Returns undefined if the RPC method
 * `number` is not audited.
 */
export function auditDetailsOf(
  number: number,
  { source, offset, remaining }: ByteReader,
): object | undefined {
  const reader = new ByteReader(source, offset, offset + remaining);
  if (number === method.changeMembers) return { change: decodeChangeMembers(reader) };
  if (number === method.transferLeader) return { to: reader.id() };
  if (number === method.join) return { server: decodeJoin(reader) };
  if (number === method.standby) {
    const request = decodeStandbyRequest(reader);
    return changesRole(request) ? { standby: request } : undefined;
  }
  return number === method.openSnapshot ? {} : undefined;
}

/** Decodes requests about logins and users (kv/users/user-messages.ts), passes them to `Logins`, and sends the replies. */
export class LoginRequests {
  readonly #logins: Logins;
  readonly #replies: Replies;

  constructor(logins: Logins, replies: Replies) {
    this.#logins = logins;
    this.#replies = replies;
  }

  /** Handles a request about users. Returns false for any other request. Throws DecodeError. */
  dispatch(replyTo: ReplyTo, reader: ByteReader, head: RequestHead): boolean {
    const caller = { source: replyTo.connection, login: senderOf(replyTo.connection, head) };
    if (replyTo.method === method.login) this.#login(replyTo, reader);
    else if (replyTo.method === method.hashPassword) {
      const password = reader.text(passwordBytesMax);
      reader.end();
      this.#logins.hash(caller, password, (hash) => this.#answer(replyTo, hash));
    } else if (replyTo.method === method.users) {
      reader.end();
      this.#logins.view(caller, (head.options & isStale) !== 0, (view) =>
        this.#answer(replyTo, "status" in view ? view : JSON.stringify(view)),
      );
    } else return false;
    return true;
  }

  #login(replyTo: ReplyTo, reader: ByteReader): void {
    const credential = decodeCredential(reader);
    reader.end();
    const { connection } = replyTo;
    const info = connection.context!;
    const memory = connection.memory.reserve(loginBytes);
    this.#logins.login(
      credential,
      { remote: connection.remote, certificateName: info.certificateName },
      (verdict) => {
        memory.release();
        if ("status" in verdict) return this.#answer(replyTo, verdict);
        info.login = verdict.login;
        this.#replies.answer(replyTo, "OK", (body) => encodeGrant(body, verdict));
      },
    );
  }

  #answer(replyTo: ReplyTo, answer: string | Problem): void {
    if (typeof answer === "string") this.#replies.answer(replyTo, "OK", (body) => body.text(answer));
    else this.#replies.refuse(replyTo, answer.status, answer.text);
  }
}

/**
 * An upper bound for the memory that a pending login uses, in bytes. This amount is added to the memory use of the login's
 * connection.
 */
const loginBytes = 4096;
