import { runForwardingWorld } from "./forwarding/forwarding-world.ts";
import { runStandbyWorld } from "./standby-world.ts";
import { runSuccessorWorld } from "./successor-world.ts";

/** By the kind of the source. */
export const worlds = {
  kvraft: (seed: number) => (seed % 8 === 7 ? runSuccessorWorld : runStandbyWorld)(seed),
  etcd: runForwardingWorld,
};
