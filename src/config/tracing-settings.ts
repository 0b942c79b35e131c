import type { Address } from "../lib/address.ts";
import { parseListenUrl } from "../lib/listen-url.ts";
import { readScalar } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** A receiver of OTLP over gRPC. */
export type TracingEndpoint = Address & { readonly isTls?: boolean };

export interface TracingSettings {
  /** Tracing is off without an endpoint. */
  readonly endpoint?: TracingEndpoint | undefined;
  /** The sampled share of the requests that bring no sampling decision, from 0 to 1. */
  readonly sampleRate: number;
  readonly serviceName: string;
  /** Default: the member's name, or its address if it has no name. */
  readonly instanceId?: string | undefined;
}

/** Reads the section `tracing`. The result has it even if tracing is off, because 0.10.0 refuses the section. */
export function readTracing(file: Mapping, hasTracedPort: boolean): { tracing?: TracingSettings } {
  const from = file.mapping("tracing");
  const keys = ["endpoint", "sampleRate", "serviceName", "instanceId"];
  from.allowOnly(keys, { address: "endpoint", samplingRate: "sampleRate" });
  const wanted =
    "the URL of a receiver of OTLP over gRPC, with a port and no path, such as http://localhost:4317";
  const endpoint =
    from.get("endpoint") &&
    readScalar(from, "endpoint", wanted, undefined, ({ scalar }) => parseTracingEndpoint(String(scalar)));
  const sampleRate = readScalar(from, "sampleRate", "a number from 0 to 1, such as 0.01", 0, ({ scalar }) => {
    // An environment variable gives a fraction as text.
    const rate = /^[\d.]/.test(String(scalar)) ? Number(scalar) : Number.NaN;
    return rate <= 1 ? rate : undefined;
  });
  const serviceName = readLabel(from, "serviceName", "kvraft");
  const instanceId = from.get("instanceId") && readLabel(from, "instanceId");
  const isGiven = keys.some((key) => from.has(key));
  if (isGiven && endpoint === undefined)
    from.problems.warn(from.lineOf("endpoint"), "tracing is off; set tracing.endpoint to turn it on");
  else if (isGiven && !hasTracedPort)
    from.problems.warn(
      from.lineOf("endpoint"),
      "tracing records nothing, because native requests have no spans; set etcd.listen or http.listen",
    );
  if (sampleRate === undefined || serviceName === undefined || !(isGiven || file.isInFile("tracing")))
    return {};
  return { tracing: { endpoint, sampleRate, serviceName, instanceId } };
}

export function parseTracingEndpoint(text: string): TracingEndpoint | undefined {
  const url = parseListenUrl(text);
  return url !== undefined && "host" in url && url.port > 0 ? url : undefined;
}

function readLabel(from: Mapping, key: string, otherwise?: string): string | undefined {
  return readScalar(
    from,
    key,
    "a text that is not empty",
    otherwise,
    ({ scalar }) => String(scalar ?? "") || undefined,
  );
}
