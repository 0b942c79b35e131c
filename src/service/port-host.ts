import type { HealthCheck, Probe } from "../api/conditions.ts";
import type { HealthCondition } from "../api/status.ts";
import type { HttpSettings, Limits, Logger, SectionValues, Timings } from "../config/config.ts";
import type { ReloadableTls } from "../env/crypto/tls.ts";
import type { Env } from "../env/env.ts";
import type { Dialect } from "../lib/advice.ts";
import type { OwnServer } from "../replica/members/profile.ts";
import type { Login } from "../wire/users/login.ts";
import type { CallCounts } from "./call-counts.ts";
import type { Services } from "./services.ts";

/** All that a port gets from its server. */
export interface PortHost<Settings> {
  readonly settings: Settings;
  readonly env: Pick<Env, "clock" | "net" | "collect" | "random32" | "newName">;
  readonly tls: ReloadableTls | undefined;
  /** Undefined if the main port has no TLS. The server knows the CA only of a certificate that it has derived. */
  readonly clientTls: { readonly exportCa: (() => string) | undefined } | undefined;
  readonly dataDir: string;
  /** The setting `etcd.dialect`, which chooses the wording of the advice in error messages. */
  readonly dialect?: Dialect | undefined;
  readonly limits: Limits;
  readonly timings: Timings;
  readonly keySeparators: string;
  readonly log: Logger;
  readonly build: { readonly version: string; readonly commit: string; readonly runtime: string };
  /** The entry of this server in the list of servers. */
  readonly address: OwnServer;
  readonly services: Services;
  readonly monitor: PortMonitor;
}

/** A server without the section `etcd` has that section's defaults on its main port. */
export type EtcdHost = PortHost<SectionValues<"etcd">>;
/** A server without the section `http` has no settings for HTTP on its main port. */
export type HttpPortHost = PortHost<HttpSettings | undefined>;

/** The server's metrics and health checks. */
export interface PortMonitor {
  scrape(accept?: string, withEtcdNames?: boolean): { readonly contentType: string; readonly body: string };
  conditions(): readonly HealthCondition[];
  checks(probe: Probe): readonly HealthCheck[];
  readonly isWorking: boolean;
  etcdCalls: readonly CallCounts[];
  forwarding: ForwardingReport | undefined;
  /** Undefined while tracing is off. */
  readonly tracer: PortTracer | undefined;
  portOpened(name: string, port: { readonly connectionCount: number }): void;
  portAnswered(name: string, code: number): void;
}

export interface PortTracer {
  readonly droppedSpans: number;
  /** Takes the headers of W3C Trace Context. Returns undefined if the call is not sampled. */
  begin(traceparent: string | undefined, tracestate: string | undefined): CallSpan | undefined;
  /** Exports the last spans. Resolves soon, also if the collector hangs. */
  close(): Promise<void>;
}

/** The span of one call. It takes no URL and no error text, because those can quote keys and values. */
export interface CallSpan {
  login: Login | undefined;
  /** The template of the HTTP route, such as `/v1/kv/{key}`. */
  route: string | undefined;
  requestBytes: number;
  responseBytes: number;
  /** The headers that make a forwarded call a child of this span. */
  readonly headers: Record<string, string>;
  endGrpc(method: string, code: number): void;
  /** `status` is undefined if the client has left before the response. */
  endHttp(method: string, status: number | undefined): void;
}

/** What the etcd port knows about the source of a standby that forwards. */
export interface ForwardingReport {
  /** Why clients should use another server. Health probes show the text without a login, so it names no key and no file. */
  readonly problem: string | undefined;
  readonly alarms: readonly SourceAlarm[];
}

export interface SourceAlarm {
  readonly memberID: bigint;
  readonly name: "NOSPACE" | "CORRUPT";
}
