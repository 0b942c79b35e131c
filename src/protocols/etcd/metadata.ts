/** What the headers of a call say. */
export interface Metadata {
  readonly token: string | undefined;
  readonly timeoutMs: number | undefined;
  /** Whether the client wants an error rather than a member that is cut off from the leader. */
  readonly needsLeader: boolean;
  readonly userAgent: string | undefined;
  /** etcd's Go client joins fragments that it has not asked for. In grpc-proxy, only its user agent identifies it. */
  readonly joinsFragments: boolean;
  /**
   * Whether messages may share a DATA frame. Rust's h2 closes a connection that holds too many small frames. Other clients
   * get one message in each frame, as from etcd, because Erlang's eetcd decodes no more and sends no user agent.
   */
  readonly sharesFrames: boolean;
  readonly traceparent: string | undefined;
  readonly tracestate: string | undefined;
}

const timeoutUnitsMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

export function metadataOf(headers: { get(name: string): string | undefined }): Metadata {
  const token = headers.get("token") || headers.get("authorization");
  const timeout = headers.get("grpc-timeout");
  const ms =
    timeout === undefined ? Number.NaN : Number(timeout.slice(0, -1)) * timeoutUnitsMs[timeout.at(-1)!]!;
  const userAgent = headers.get("user-agent");
  const traceparent = headers.get("traceparent");
  return {
    token: token ? token.replace(/^Bearer /, "") : undefined,
    timeoutMs: ms >= 0 ? Math.max(1, ms) : undefined,
    needsLeader: headers.get("hasleader") === "true",
    userAgent,
    joinsFragments: userAgent?.includes("grpc-go") === true,
    sharesFrames: userAgent?.includes("tonic/") === true,
    traceparent,
    tracestate: traceparent && headers.get("tracestate"),
  };
}
