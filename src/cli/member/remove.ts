import type { Command } from "../context.ts";
import { withClient } from "../with-client.ts";
import { doneChange, tellChange } from "./done-change.ts";
import { findNode, neverMember, parseMemberName } from "./name.ts";

export const memberRemoveCommand: Command = {
  name: "member remove",
  foreignNames: ["member rm", "member del", "member delete"],
  summary: "Remove members, in one change",
  usage: "<id | host:port | name>...",
  argumentsMin: 1,
  argumentsMax: Number.POSITIVE_INFINITY,
  flags: [],
  details: [
    "A removed server stops by itself. Its data directory stays as it is. If the leader is removed, another server",
    "becomes the leader.",
    "",
    "If two members have the same address, use the id. kvraft member list shows the ids.",
    "",
    "Exit status:",
    "  0  all of them are removed now, or already were",
    "  2  one of them never was a member, or no voter would be left; nothing was changed",
  ].join("\n"),
  examples: ["kvraft member remove 127.0.0.1:5003", "kvraft member remove 8b5e0f1c2d3a4b5c 127.0.0.1:5004"],
  run: (context, call) => {
    const names = call.positionals.map((text) => parseMemberName(text, memberRemoveCommand));
    return withClient(context, call.settings, async (client) => {
      const list = await client.members();
      const nodes = names.map((name) => {
        const node = findNode(list, name);
        if (node === undefined) throw neverMember("remove", name, list);
        return node;
      });
      await client.changeMembers({ remove: nodes.map(({ reference }) => reference) });
      return tellChange(context, call, client, doneChange([], nodes));
    });
  },
};
