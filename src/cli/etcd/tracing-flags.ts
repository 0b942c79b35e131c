import { parseTracingEndpoint } from "../../config/special-readers.ts";
import type { GivenFlags } from "./given-flags.ts";

const million = 1_000_000;

/** Returns the section `tracing`, or undefined if tracing is off. */
export function tracingOfFlags(flags: GivenFlags, warn: (line: string) => void): object | undefined {
  if (!flags.boolean("enable-distributed-tracing")) {
    const idle = [...flags.values].flatMap(([name, { from }]) =>
      name.startsWith("distributed-tracing-") ? from : [],
    );
    if (idle.length > 0)
      warn(`These flags have no effect without --enable-distributed-tracing: ${idle.join(", ")}`);
    return undefined;
  }
  const rate = flags.whole("distributed-tracing-sampling-rate") ?? 0;
  if (rate > million)
    throw flags.wrong("distributed-tracing-sampling-rate", `0 to ${million} spans per million`);
  const target = flags.text("distributed-tracing-address") ?? "localhost:4317";
  const endpoint = `http://${target.replace(/^(dns|passthrough):(\/\/\/|(?=.+:))/, "")}`;
  if (parseTracingEndpoint(endpoint) === undefined) {
    // etcd starts with any address.
    warn(`Tracing is off: ${flags.wrong("distributed-tracing-address", "HOST:PORT").message}`);
    return undefined;
  }
  return {
    endpoint,
    sampleRate: rate / million,
    serviceName: flags.text("distributed-tracing-service-name") ?? "etcd",
    instanceId: flags.text("distributed-tracing-instance-id"),
  };
}
