import type { Limits, LogLevel, Timings } from "../config/config.ts";
import type { EtcdSettings } from "../config/etcd-settings.ts";
import type { ReloadableTls } from "../env/crypto/tls.ts";
import type { Env } from "../env/env.ts";
import type { Status } from "../kv/result-status.ts";
import type { Login } from "../kv/users/login.ts";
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
}

/** Implemented in server/gateway.ts. */
export interface HostGateway {
  /** Undefined while the server belongs to no cluster. */
  readonly member:
    | { readonly db: KeyValues; readonly clusterId: string; readonly nodeId: string }
    | undefined;
  readonly usersAreOn: boolean;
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
