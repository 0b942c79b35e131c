import { type GrpcCall, type GrpcMethod, grpcMethod } from "./call.ts";
import { code, EtcdError } from "./errors.ts";

const [serving, notServing, unknownService] = [1, 2, 3];
const checkEveryMs = 500;

/** gRPC's own health service. Only the server as a whole, which has the empty name, is known. */
export const healthMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "grpc.health.v1.Health/Check",
    routes: [],
    input: "HealthCheckRequest",
    output: "HealthCheckResponse",
    isPublic: true,
    use: "request",
    async answer(call, { service }) {
      if (service !== "") throw new EtcdError(code.notFound, "unknown service");
      return { status: statusOf(call) };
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
        const status = service === "" ? statusOf(call) : unknownService;
        if (status !== told) call.send({ status });
        told = status;
        await call.pause(checkEveryMs);
      }
    },
  }),
];

/** A client that obeys this service avoids the member. So an election, which calls wait for, does not count. */
function statusOf({ host }: GrpcCall): number {
  return host.monitor.checks("live").every(({ isOk }) => isOk) ? serving : notServing;
}
