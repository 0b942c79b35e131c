import { runForwardingWorld } from "./forwarding/forwarding-world.ts";
import { runUsersWorld } from "./forwarding/users-world.ts";
import { runStandbyWorld } from "./standby-world.ts";
import { runSuccessorWorld } from "./successor-world.ts";

/** By the kind of the source. */
export const worlds = {
  kvraft: (seed: number) => (seed % 8 === 7 ? runSuccessorWorld : runStandbyWorld)(seed),
  etcd: (seed: number) => (seed % 9 === 0 ? runUsersWorld : runForwardingWorld)(seed),
};
