import type { NodeId } from "../../raft/types.ts";
import type { Connection } from "../../rpc/connection.ts";
import type { HelloPurpose } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import { isForwarded, type RequestHead } from "../../rpc/request.ts";
import type { RequestSeries, SeriesByKind } from "../../service/request-meter.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { clusterLogin, type Login } from "../../wire/users/login.ts";

/** The latency metrics of the native protocol, indexed by RPC method number. */
export type SeriesByMethod = readonly (RequestSeries | undefined)[];

export function seriesByMethod(series: SeriesByKind): SeriesByMethod {
  const numbers = {
    get: method.get,
    range: method.range,
    put: method.put,
    delete: method.delete,
    transaction: method.propose,
  };
  const byMethod: RequestSeries[] = [];
  for (const each of Object.values(series)) byMethod[numbers[each.kind]] = each;
  return byMethod;
}

/** The state that a server keeps for each incoming connection, mostly taken from the handshake. */
export interface ConnectionInfo {
  readonly purpose: HelloPurpose;
  /**
   * The node id of the other side if that is a server (a peer). Undefined for clients, and while the cluster is being
   * formed.
   */
  readonly peer: NodeId | undefined;
  /**
   * A random id of the peer's process. Each start of the process (boot) has a new id. Empty for clients, and while the
   * cluster is being formed.
   */
  readonly bootId: string;
  /** The `host:port` at which the peer listens for connections from members, as announced in its handshake. */
  readonly address?: string | undefined;
  /** The `host:port` at which the peer accepts clients, as announced in its handshake. */
  readonly clientAddress?: string | undefined;
  /** The highest feature level that the connected client or peer supports. */
  readonly level: FeatureLevel;
  /** The name in the client's certificate, if the server has verified one. */
  readonly certificateName?: string | undefined;
  /**
   * The latency metrics for this client's requests. Undefined for a peer: a forwarded request is measured only on the node
   * that received it from the client.
   */
  series?: SeriesByMethod | undefined;
  /**
   * Whether the connection has replies that were not sent yet. They are sent at the end of this iteration of the event loop.
   */
  isDirty: boolean;
  /** The user who has last logged in on this connection. */
  login?: Login | undefined;
  /** Tells `PasswordUses` that this connection no longer holds `login`. */
  endPasswordUse?: (() => void) | undefined;
  /** Whether all reads are stale reads. Only a connection of the HTTP port has this. */
  readsStale?: boolean;
}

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
