import { authMethods } from "./admin/auth-methods.ts";
import { clusterMethods } from "./admin/cluster-methods.ts";
import { maintenanceMethods } from "./admin/maintenance-methods.ts";
import { roleMethods } from "./admin/role-methods.ts";
import { userMethods } from "./admin/user-methods.ts";
import type { GrpcMethod } from "./call.ts";
import { healthMethods } from "./health-methods.ts";
import { kvMethods } from "./kv/kv-methods.ts";
import { leaseMethods } from "./lease-methods.ts";
import { lockMethods } from "./lock-methods.ts";
import { watchMethod } from "./watch/watch-stream.ts";

const methods: readonly GrpcMethod[] = [
  ...kvMethods,
  watchMethod,
  ...leaseMethods,
  ...lockMethods,
  ...authMethods,
  ...userMethods,
  ...roleMethods,
  ...clusterMethods,
  ...maintenanceMethods,
  ...healthMethods,
];

export const methodsByPath: ReadonlyMap<string, GrpcMethod> = new Map(
  methods.map((each) => [`/${each.name}`, each]),
);
export const methodsByRoute: ReadonlyMap<string, GrpcMethod> = new Map(
  methods.flatMap((each) => each.routes.map((route) => [route, each])),
);
