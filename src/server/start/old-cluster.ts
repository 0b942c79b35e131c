import type { Address } from "../../address/address.ts";
import type { Env } from "../../env/env.ts";
import { type HelloReply, makeHello, noId } from "../../rpc/hello.ts";
import { connectAll } from "../../rpc/try-connect.ts";

export interface RunningMember {
  readonly address: Address;
  /** Where clients find the leader that this member follows. Empty if it has none. */
  readonly leader: string;
}

const dialTimeoutMs = 2_000;

/** Returns those of the addresses at which a member of the cluster answers. Asking changes nothing there. */
export async function runningMembers(
  env: Pick<Env, "clock" | "net">,
  clusterId: string,
  addresses: readonly Address[],
): Promise<RunningMember[]> {
  const hello = makeHello({ clusterId, nodeId: noId, role: "peer", purpose: "form" });
  const running: RunningMember[] = [];
  const ask = async (address: Address): Promise<void> => {
    const heard = (reply: HelloReply | undefined): void => {
      if (reply?.clusterId === clusterId && clusterId !== noId)
        running.push({ address, leader: reply.leader });
    };
    const result = await connectAll(env, address, hello, dialTimeoutMs, {
      onConnected: heard,
      onDialFailed: ({ reply }) => heard(reply),
    });
    if (result.ok) void result.end.close();
  };
  await Promise.all(addresses.map(ask));
  return running;
}
