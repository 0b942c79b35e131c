import type { Command } from "../context.ts";
import { withClient } from "../with-client.ts";
import { doneChange, tellChange } from "./done-change.ts";
import { findNode, noMember, parseMemberName } from "./name.ts";

export const memberPromoteCommand: Command = {
  name: "member promote",
  foreignNames: ["promote"],
  summary: "Make a learner a voter now, or fail if it has not caught up",
  usage: "<id | host:port>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [],
  details: [
    "Does the same as member add, without waiting.",
    "",
    "Exit status:",
    "  0  the server is a voter now, or already was one",
    "  2  the server lacks too much data, or it is not a member",
  ].join("\n"),
  examples: ["kvraft member promote 127.0.0.1:5004", "kvraft member promote 8b5e0f1c2d3a4b5c"],
  run: (context, call) => {
    const name = parseMemberName(call.positionals[0]!, memberPromoteCommand);
    return withClient(context, call.settings, async (client) => {
      const list = await client.members();
      const node = findNode(list, name);
      if (node === undefined) throw noMember("promote", name, list);
      await client.changeMembers({ promote: [node.reference] });
      return tellChange(context, call, client, doneChange([node], []));
    });
  },
};
