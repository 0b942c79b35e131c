/** A name server on loopback that knows no name, as that of Kubernetes answers for a pod that does not exist. */
import { nameServer } from "../../../support/processes/name-server.ts";

await nameServer(() => "NXDOMAIN", { hostname: "127.0.0.2", port: 53 });
console.log("listening");
