import type { ByteWriter } from "../lib/codec.ts";
import type { Method } from "../rpc/method.ts";
import type { CallResult } from "../rpc/pending-calls.ts";
import { encodeRequestHead } from "../rpc/request.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import type { PlainRequestType } from "../wire/users/plain-requests.ts";
import { type AdminReply, adminReplyOf } from "./call-reply.ts";
import type { Codec } from "./codec.ts";

/** All rules of one administrative call. Its senders and native/dispatch.ts follow them. */
export interface AdminCall<Request, Response> {
  readonly id: Method;
  readonly request: Codec<Request>;
  readonly response: Codec<Response> | ((request: Request) => Codec<Response>);
  readonly permission: PlainRequestType;
  /** Set if the handler checks the permission itself, once this member is up to date. */
  readonly isCheckedLater?: true;
  /**
   * What a member does that does not lead:
   *
   * - `local`: it handles the call.
   * - `prefers-leader`: it forwards the call if the sender allows that, and otherwise handles it.
   * - `leader`: it forwards the call likewise. Otherwise it checks only the login, and its handler names the leader.
   */
  readonly route: "local" | "prefers-leader" | "leader";
  /** Who may send the call besides clients. A member closes the connection of any other sender. */
  readonly servers?: readonly ("member" | "joiner")[];
  /** The feature level that the cluster needs. Below it, the call is not forwarded: the leader may not know it. */
  readonly level?: FeatureLevel;
  /** The first release that knows each form of the call, if a supported one does not. That one answers NoKeyValue. */
  readonly since?: string;
  /** Set if the answer must not come from a member that has just joined, which may not know the users yet. */
  readonly needsUsers?: true;
  /** How a server answers that belongs to no cluster yet. Without this, it refuses the call. */
  readonly unformed?: "status" | "anonymous";
  /** Whether the request changes the cluster, so that a lost reply leaves its outcome unknown. */
  isChange?(request: Request): boolean;
  /** Returns what the audit log records, or undefined if it does not record this request. */
  audit?(request: Request): object | undefined;
}

/** Infers the types of a call from its codecs. */
export function declareCall<Request, Response>(
  call: AdminCall<Request, Response>,
): AdminCall<Request, Response> {
  return call;
}

export function responseCodecOf<Request, Response>(
  { response }: AdminCall<Request, Response>,
  request: Request,
): Codec<Response> {
  return typeof response === "function" ? response(request) : response;
}

/** The connection to one server. */
export interface CallTarget {
  call(method: number, write: (body: ByteWriter) => void, timeoutMs: number): Promise<CallResult>;
}

/** Makes one attempt of a call at one server. */
export async function askOnce<Request, Response>(
  server: CallTarget,
  call: AdminCall<Request, Response>,
  request: Request,
  timeoutMs: number,
): Promise<AdminReply<Response>> {
  const write = (body: ByteWriter): void => {
    encodeRequestHead(body, timeoutMs);
    call.request.write(body, request);
  };
  return adminReplyOf(await server.call(call.id, write, timeoutMs), responseCodecOf(call, request));
}
