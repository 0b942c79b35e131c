import type { Limits, LogLevel } from "../config/config.ts";
import type { HttpSettings } from "../config/http-settings.ts";
import type { ReloadableTls } from "../env/crypto/tls.ts";
import type { Env } from "../env/env.ts";
import type { Socket, SocketHandler } from "../env/net/net.ts";
import type { Status } from "../kv/result-status.ts";
import type { Login } from "../kv/users/login.ts";
import type { Credential, Grant } from "../kv/users/user-messages.ts";
import type { Address } from "../lib/address.ts";
import type { CallResult } from "../rpc/pending-calls.ts";
import type { RequestKind } from "../service/request-meter.ts";

/** Everything that the HTTP port needs from the program around it. */
export interface HttpHost {
  readonly env: Pick<Env, "clock" | "net" | "collect">;
  readonly settings: HttpSettings;
  readonly tls: ReloadableTls | undefined;
  readonly limits: Pick<Limits, "keyBytes" | "valueBytes" | "clientBytes">;
  readonly log: (level: LogLevel, line: string) => void;
  readonly build: { readonly version: string; readonly commit: string; readonly runtime: string };
  /** The address at which this server speaks kvraft's own binary protocol. */
  readonly address: Address;
  readonly gateway: ServerGateway;
  readonly monitor: ServerMonitor;
}

export type LoggedIn = Grant & { readonly login: Login | undefined; readonly isUnsure?: boolean };

/** Lets the HTTP port connect to its own server, log users in and query peers. Implemented in server/gateway.ts. */
interface ServerGateway {
  readonly connectionsMax: number;
  /** Undefined while the server belongs to no cluster, or is being repaired. */
  readonly member: object | undefined;
  readonly usersAreOn: boolean;
  /** A revision that the cluster has certainly reached. */
  readonly revision: number;
  /** How much this member holds. Undefined while the server belongs to no cluster. */
  readonly size: { readonly dataBytes: number; readonly keys?: number | undefined } | undefined;
  /** By how many ms the data of this member may be out of date. Undefined if that is unknown. */
  readonly ageMs: number | undefined;
  /** About when a revision was written, in ms since 1970. Undefined if this member's history does not have it. */
  wallTimeOf(revision: number): number | undefined;
  accept(socket: Socket, login: Login | undefined, readsStale: boolean): SocketHandler;
  logIn(
    credential: Credential,
    origin: { readonly remote: string; readonly certificateName?: string | undefined },
    done: (verdict: LoggedIn | { readonly status: string; readonly text: string }) => void,
  ): void;
  /** Counts a finished request in the metrics. `arrivedMs` is when it arrived, on the monotonic clock. */
  requestEnded(
    port: "http",
    kind: RequestKind,
    arrivedMs: number,
    remote: string,
    refusal: Status | undefined,
  ): void;
  auditRefusal(from: string, reason: string): void;
  askPeersForStatus(): Promise<readonly PeerAnswer[]>;
}

interface PeerAnswer {
  readonly member: { readonly nodeId: string; readonly address: string; readonly name?: string | undefined };
  readonly result: CallResult;
}

export interface Figures {
  readonly reads: number;
  readonly writes: number;
  readonly refusals: number;
  readonly latency: { readonly boundsMs: readonly number[]; readonly counts: readonly number[] };
}

/** The server's metrics and health checks. Implemented in server/monitor/monitor.ts. */
interface ServerMonitor {
  scrape(accept?: string): { readonly contentType: string; readonly body: string };
  checks(
    kind: "live" | "ready",
  ): readonly { readonly name: string; readonly isOk: boolean; readonly reason: string }[];
  summary(): Figures;
  portOpened(name: "http", port: { readonly connectionCount: number }): void;
  portAnswered(name: "http", status: number): void;
}
