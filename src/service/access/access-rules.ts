import { hasOpenPeerPort } from "../../config/exposure.ts";
import type { Replica } from "../../replica/replica.ts";
import type { LogCommand } from "../../wire/log-command.ts";
import { clusterLogin, type Login } from "../../wire/users/login.ts";
import type { Problem } from "../command-limits.ts";
import { interimLogin, securingProblemOf } from "./key-holder.ts";

type Sources = Pick<Replica, "config" | "members" | "machine">;

/** Returns why the leader's settings forbid a command that the sender's roles permit. Applying an entry reads no setting. */
export function accessProblemOf(
  replica: Sources,
  command: LogCommand,
  login: Login | undefined,
): Problem | undefined {
  if (login?.principal === interimLogin.principal)
    return { status: "ErrBusy", text: "The cluster is adding the user of its key; try again in a moment" };
  if (command.type !== "users" || login?.principal === clusterLogin.principal) return undefined;
  const problem = replica.config.secure ? securingProblemOf(command.change) : undefined;
  if (problem !== undefined) return { status: "ErrPermission", text: `Permission denied: ${problem}` };
  if (command.change.type !== "enable" || replica.machine.users.meta.isEnabled || !admitsAnyMember(replica))
    return undefined;
  return {
    status: "ErrPermission",
    text:
      "Authentication would protect nothing, because any machine can join this cluster as a member; first give all " +
      'servers the same clusterKey, from "kvraft cert key"',
  };
}

/** A single server needs no such check, because it takes no peers once authentication is enabled. */
function admitsAnyMember({ config, members }: Sources): boolean {
  return hasOpenPeerPort(config) && members.inForce.list.length > 1;
}
