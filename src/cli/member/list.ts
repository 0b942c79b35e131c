import type { MemberList, MemberStatus } from "../../client/cluster/member-list.ts";
import { memberListJson } from "../../protocols/json/records.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { type Column, narrowTable } from "../output/narrow-table.ts";
import { jsonLine } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";

export const memberListCommand: Command = {
  name: "member list",
  foreignNames: ["members", "member ls"],
  summary: "Show the members of the cluster: id, address, role, lag",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "The columns (- when there is no leader to ask):",
    "",
    "  MATCH    the last log entry that is known to be on the member's disk",
    "  LAG      how many entries the leader has after that one",
    "  NAME     the name of the server; only when a member has one",
    "  VERSION  the version of kvraft; - when the member does not answer",
    "",
    "The roles:",
    "",
    "  voter     votes, and counts for the majority",
    "  learner   receives all data and does not vote",
    "  incoming  becomes a voter in a change that is not finished",
    "  outgoing  stops being a voter in a change that is not finished",
    "  reserved  was added with etcdctl or member sync, and has not started; ADDRESS is its peer address",
  ].join("\n"),
  examples: ["kvraft member list", "kvraft member list -o json"],
  run: (context, call) =>
    withBriefClient(context, call.settings, async (client) => {
      const list = await client.members();
      // Only a member itself knows its version.
      const nodes = await client.status();
      const members = list.members.map((member) => ({
        ...member,
        version: nodes.find(({ nodeId }) => nodeId === member.nodeId)?.version,
      }));
      context.stdout.write(
        call.settings.format === "json"
          ? jsonLine(memberListJson({ ...list, members }))
          : narrowTable(columns, rowsOf({ ...list, members }), notesOf(list), context.stdout.isTerminal),
      );
      return exitStatus.done;
    }),
};

type Row = Partial<Omit<MemberStatus, "role">> & {
  readonly role: string;
  readonly version?: string | undefined;
};

function rowsOf({ members, reserved = [] }: MemberList): Row[] {
  return [...members, ...reserved.map((member) => ({ ...member, role: "reserved" }))];
}

// Do not use role names such as "voter" in a column's `meaning`. These texts are printed below the table, and
// `kvraft member list | grep voter` should find only the rows of voters.
const columns: readonly Column<Row>[] = [
  { title: "ID", cell: ({ nodeId }) => nodeId },
  { title: "ADDRESS", isLong: true, cell: ({ address }) => address },
  { title: "ROLE", meaning: "whether the member votes, or only receives the data", cell: ({ role }) => role },
  { title: "MATCH", meaning: "the last log entry on its disk", cell: ({ match }) => match },
  { title: "LAG", meaning: "how many entries it lacks", cell: ({ lag }) => lag },
  { title: "NAME", isOptional: true, isLong: true, cell: ({ name }) => name },
  { title: "VERSION", mayOverhang: true, cell: ({ version }) => version },
];

function notesOf({ leader, members }: MemberList): string[] {
  if (leader === "") return ["The cluster has no leader now, so this list may be out of date."];
  const silent = members.filter(({ isActive }) => isActive === false);
  return silent.map(({ address }) => `${address} does not answer the leader.`);
}
