import { Histogram } from "../lib/histogram.ts";

/** The names of gRPC's status codes, by their numbers. */
export const grpcCodeNames = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
] as const;

/** Prometheus' default buckets, which etcd uses for calls. */
const callBoundsMs = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];

/** Counts the calls of one gRPC method. */
export class CallCounts {
  /** Such as `etcdserverpb.KV/Range`. */
  readonly name: string;
  readonly type: "unary" | "server_stream" | "bidi_stream";
  started = 0;
  /** The number of finished calls for each gRPC status code. */
  readonly handled = new Float64Array(grpcCodeNames.length);
  readonly durations = new Histogram(callBoundsMs);

  constructor(name: string, type: CallCounts["type"]) {
    this.name = name;
    this.type = type;
  }
}
