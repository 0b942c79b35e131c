import { runForwardingWorld } from "./forwarding/forwarding-world.ts";
import { runStandbyWorld } from "./standby-world.ts";

/** By the kind of the source. */
export const worlds = { kvraft: runStandbyWorld, etcd: runForwardingWorld };
