import type { Limits, LogLevel, Timings } from "../config/config.ts";
import type { EtcdSettings } from "../config/etcd-settings.ts";
import type { ReloadableTls } from "../env/crypto/tls.ts";
import type { Env } from "../env/env.ts";
import type { Socket, SocketHandler } from "../env/net/net.ts";
import type { Status } from "../kv/result-status.ts";
import type { Login } from "../kv/users/login.ts";
import type { ReadonlyUserTable } from "../kv/users/user-table.ts";
import type { Address } from "../lib/address.ts";
import type { CallResult } from "../rpc/pending-calls.ts";
import type { Authorizer } from "../service/access/authorizer.ts";
import type { Logins } from "../service/access/logins.ts";
import type { KeyValues } from "../service/key-values.ts";
import type { RequestKind } from "../service/request-meter.ts";

/** Everything that the etcd port needs from the server around it. */
export interface EtcdHost {
  readonly env: Pick<Env, "clock" | "net" | "collect" | "random32">;
  readonly settings: EtcdSettings;
  readonly tls: ReloadableTls | undefined;
  readonly limits: Pick<Limits, "clientBytes" | "clientOutputBytes">;
  readonly timings: Pick<Timings, "electionMaxMs">;
  readonly log: (level: LogLevel, line: string) => void;
  /** The version of kvraft. */
  readonly version: string;
  readonly gateway: HostGateway;
  readonly monitor: HostMonitor;
  /** Where this server speaks kvraft's own protocol, and the URL of this port. */
  readonly address: Address & { readonly etcdUrl?: string };
}

export interface HostMember {
  readonly nodeId: string;
  readonly role: string;
  readonly address: string;
  readonly peerAddress?: string;
  readonly name?: string;
  readonly etcdUrl?: string;
}

/** What the calls of Cluster, Maintenance and Auth use of this member. */
interface HostParts {
  readonly machine: { readonly compactRevision: number; readonly users: ReadonlyUserTable };
  readonly members: { readonly inForce: { readonly list: readonly HostMember[] } };
  readonly raft: { readonly leader: string | undefined; getState(): { readonly commit: number } };
  readonly driver: { readonly applied: { readonly index: number } };
  readonly quota: {
    readonly usedBytes: number;
    readonly bytesMax: number;
    readonly isExceeded: boolean;
    reclaim(done: () => void): void;
  };
  readonly authorizer: Pick<Authorizer, "refusalOf" | "rightsOf" | "isJoining" | "wallMs">;
  readonly logins: Pick<Logins, "hash">;
}

/** Implemented in server/gateway.ts. */
export interface HostGateway {
  /** Undefined while the server belongs to no cluster. */
  readonly member:
    | { readonly db: KeyValues; readonly clusterId: string; readonly nodeId: string }
    | undefined;
  /** Throws a ServiceError while there is no member. */
  readonly parts: HostParts;
  /** Calls `run` whenever another node, or none, answers the clients from now on. */
  atChange(run: () => void): void;
  /** By how many ms the state of this member may be out of date. */
  readonly ageMs: number | undefined;
  readonly usersAreOn: boolean;
  /** Takes a connection within this process, as that of a client who has logged in. */
  accept(socket: Socket, login: Login | undefined): SocketHandler;
  askPeersForStatus(): Promise<readonly { readonly member: HostMember; readonly result: CallResult }[]>;
  readonly logIn: Logins["login"];
  /** Whether the login has not expired, and its user still has the same password. */
  isValid(login: Login): boolean;
  connectionsMaxOf(port: "etcd"): number;
  requestEnded(
    port: "etcd",
    kind: RequestKind,
    arrivedMs: number,
    remote: string,
    refusal: Status | undefined,
  ): void;
}

/** Implemented in server/monitor/monitor.ts. */
export interface HostMonitor {
  checks(
    kind: "live" | "ready",
  ): readonly { readonly name: string; readonly isOk: boolean; readonly reason: string }[];
  portOpened(name: "etcd", port: { readonly connectionCount: number }): void;
  portAnswered(name: "etcd", code: number): void;
}
