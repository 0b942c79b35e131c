import type { MemberList, MemberStatus } from "../../client/cluster/member-list.ts";
import type { Client, Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { findNode, noMember, parseMemberName } from "../member/name.ts";
import { jsonLine } from "../output/output.ts";
import { withClient } from "../with-client.ts";

export const leaderTransferCommand: Command = {
  name: "leader transfer",
  foreignNames: ["move-leader", "failover"],
  summary: "Make another voter the leader",
  usage: "[id | host:port | name]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [],
  details: [
    "Transfers the leadership to the named voter, or to the voter with the most complete log. Prints the address of the",
    "new leader. No data is lost, and clients find the new leader by themselves.",
    "",
    "Exit status:",
    "  0  the named voter is the leader now, or already was",
    "  1  there is no leader now, or it is a different one",
    "  2  there is no such member, or it cannot lead: a learner, a server that is down, or the only voter",
  ].join("\n"),
  examples: ["kvraft leader transfer", "kvraft leader transfer 127.0.0.1:5002"],
  run: (context, call) => {
    const [text] = call.positionals;
    const name = text === undefined ? undefined : parseMemberName(text, leaderTransferCommand);
    return withClient(context, call.settings, async (client) => {
      const list = await client.members();
      const to = name === undefined ? undefined : findNode(list, name);
      if (name !== undefined && to === undefined) throw noMember("transfer the leadership to", name, list);
      if (to !== undefined && to.nodeId === list.leaderId)
        context.stderr.write(`kvraft: ${to.title} is the leader already (${to.nodeId})\n`);
      else await client.transferLeadership(to?.nodeId);
      const leader = await leaderNow(client);
      context.stdout.write(
        call.settings.format === "json"
          ? jsonLine({ leader: leader?.address ?? null, nodeId: leader?.nodeId ?? null })
          : `${leader?.address ?? "-"}\n`,
      );
      return leader === undefined || (to !== undefined && to.nodeId !== leader.nodeId)
        ? exitStatus.negative
        : exitStatus.done;
    });
  },
};

/** Asks the cluster for its leader. Returns undefined when the server that answers does not know a leader. */
async function leaderNow(client: Client): Promise<MemberStatus | undefined> {
  const list: MemberList = await client.members();
  return list.members.find(({ nodeId }) => nodeId === list.leaderId);
}
