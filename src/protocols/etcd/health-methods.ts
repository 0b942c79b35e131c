import type { Probe } from "../../api/conditions.ts";
import { code, EtcdError } from "../../etcd-format/errors.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "./call.ts";

const [serving, notServing, unknownService] = [1, 2, 3];
const checkEveryMs = 500;

/**
 * Maps the service names of gRPC health checks to probes. The empty name maps to liveness, which an election does not fail:
 * clients avoid a member that fails this check, and older deployments restart it.
 */
const probes: ReadonlyMap<string, Probe> = new Map([
  ["", "live"],
  ["liveness", "live"],
  ["readiness", "ready"],
  ["primary", "primary"],
]);

/** gRPC's own health service. */
export const healthMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "grpc.health.v1.Health/Check",
    routes: [],
    input: "HealthCheckRequest",
    output: "HealthCheckResponse",
    isPublic: true,
    use: "request",
    async answer(call, { service }) {
      const status = statusOf(call, service);
      if (status === unknownService) throw new EtcdError(code.notFound, "unknown service");
      return { status };
    },
  }),
  grpcMethod({
    name: "grpc.health.v1.Health/Watch",
    routes: [],
    input: "HealthCheckRequest",
    output: "HealthCheckResponse",
    isPublic: true,
    async stream(call, { service }) {
      for (let told = 0; ; await call.room()) {
        const status = statusOf(call, service);
        if (status !== told) call.send({ status });
        told = status;
        await call.pause(checkEveryMs);
      }
    },
  }),
];

function statusOf({ host }: GrpcCall, service: string): number {
  const probe = probes.get(service);
  if (probe === undefined) return unknownService;
  return host.monitor.checks(probe).every(({ isOk }) => isOk) ? serving : notServing;
}
