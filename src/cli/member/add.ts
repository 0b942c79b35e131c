import type { Command } from "../context.ts";
import { withClient } from "../with-client.ts";
import { changeWhenCaughtUp } from "./catch-up.ts";
import { tellChange } from "./done-change.ts";
import { parseMemberName } from "./name.ts";

export const memberAddCommand: Command = {
  name: "member add",
  summary: "Wait until a new server has caught up, and make it a voter",
  usage: "<id | host:port | name>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [],
  details: [
    "First start the new server with an empty data directory: kvraft server CONFIG --join HOST:PORT. It becomes a learner:",
    "it receives all data and does not vote. Then run this command. It waits until the learner has nearly all data,",
    "however long that takes, and makes it a voter. Ctrl-C stops waiting, and the server stays a learner.",
    "",
    "Afterwards it prints the lines that the servers' configurations need, so that each lists all members. With",
    "me: hostname, they are the same for all machines. No server needs a restart.",
    "",
    "If two members have the same address, use the id. kvraft member list shows the ids.",
    "",
    "Exit status:",
    "  0  the server is a voter now, or already was one",
    "  2  the server did not join within 10 s or --timeout, or it was removed from the cluster",
    "  3  the leader heard nothing from the server for 30 s or --timeout",
  ].join("\n"),
  examples: ["kvraft member add 127.0.0.1:5004"],
  run: (context, call) => {
    const name = parseMemberName(call.positionals[0]!, memberAddCommand);
    return withClient(context, call.settings, async (client, { timeoutMs }) =>
      tellChange(
        context,
        call,
        client,
        await changeWhenCaughtUp(context, client, { promote: [name], replace: [] }, timeoutMs),
      ),
    );
  },
};
