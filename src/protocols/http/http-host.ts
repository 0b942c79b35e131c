import type { NodeStatus } from "../../api/status.ts";
import type { ClientUrl } from "../../client/client-url.ts";
import type { KVClient } from "../../client/kv-client.ts";
import type { Limits } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { HttpPortHost } from "../../service/port-host.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import type { Login } from "../../wire/users/login.ts";
import type { Exchange } from "../http1/exchange.ts";
import { HttpError } from "../http1/http-error.ts";
import type { IterationBudget } from "../http1/iteration-budget.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import type { ConsolePage } from "./console/console-files.ts";
import type { RequestGuard } from "./request-guard.ts";
import type { WorkLimits } from "./work-limits.ts";

/** Whose requests a client carries, and whether its reads are stale reads. */
export interface ClientAccess {
  readonly login: Login | undefined;
  readonly readsStale: boolean;
}

/** What a host gets of a request. */
export interface HostCall {
  readonly headers: ReadonlyMap<string, string>;
  readonly exchange: Exchange;
  readonly turns: IterationBudget;
  /** A KVClient that is logged in as the request's user. It is opened on first access. */
  readonly client: KVClient;
}

/** What the routes need of the process that serves them: a server (`ServerHost`), or `kvraft console` (`ClientHost`). */
export interface HttpHost extends Pick<HttpPortHost, "build" | "dataDir" | "log"> {
  readonly env: Pick<Env, "clock">;
  readonly limits: Pick<Limits, "keyBytes" | "valueBytes">;
  readonly work: WorkLimits;
  /** Undefined if this port has no console. */
  readonly consolePage: ConsolePage | undefined;
  /** The id of the cluster. Undefined while a server belongs to none. */
  readonly clusterId: string | undefined;
  /** What only a server has: its metrics, probes, logins and counters. */
  readonly server:
    | (Pick<HttpPortHost, "services" | "monitor"> & { readonly guard: RequestGuard })
    | undefined;
  /** Checks a request's origin and credentials, and returns its login or rejects with an HttpError. */
  admit(head: HttpRequestHead, exchange: Exchange, isPublic: boolean): Promise<Login | undefined>;
  /** The client stays open until `exchange` ends. */
  clientOf(access: ClientAccess, exchange: Exchange): KVClient;
  /** Call it before a stale read. Afterwards, the returned function tells how old its data may be. */
  watchAge(): () => number | undefined;
  /** The answer of `/v1/auth`. */
  accessOf(call: HostCall): Promise<object>;
  /** `self` is the member whose own state counts where only one is shown. */
  statusOf(call: HostCall): Promise<{ readonly self: NodeStatus | undefined; readonly nodes: NodeStatus[] }>;
  /** The URL with which an application reaches the cluster, without a login. May throw a KvraftError. */
  clusterUrlOf(call: HostCall): Promise<ClientUrl>;
  /** The answer of `/v1/figures`. */
  figures(): Promise<object>;
  originOf(call: HostCall, key: Bytes, revision: number): Promise<ChangeOrigin>;
  close(): void;
}

export function serverOf({ server }: HttpHost): NonNullable<HttpHost["server"]> {
  if (server !== undefined) return server;
  throw new HttpError(404, "NoPath", "Only a server has this path, and kvraft console is none");
}
