import { usageError } from "../args.ts";
import type { Command } from "../context.ts";
import { withClient } from "../with-client.ts";
import { changeWhenCaughtUp, type NamedReplacement } from "./catch-up.ts";
import { tellChange } from "./done-change.ts";
import { parseMemberName } from "./name.ts";

export const memberReplaceCommand: Command = {
  name: "member replace",
  summary: "Replace voters by new servers, in one change",
  usage: "<OLD=NEW>...",
  argumentsMin: 1,
  argumentsMax: Number.POSITIVE_INFINITY,
  flags: [],
  details: [
    "OLD and NEW are node ids, host:port or names. OLD is a voter. NEW is a learner: start it with --join, as for",
    "member add.",
    "The command waits until every NEW has caught up. Then it makes them voters and removes every OLD in one change, so",
    "that there are never fewer voters than before.",
    "",
    "To replace a server that has lost its data directory, start it again at its address with --join. Then two members have",
    "this address, so use their ids: kvraft member list shows them.",
    "",
    "Exit status:",
    "  0  every NEW has replaced its OLD, now or before",
    "  2  OLD or NEW cannot be used, or NEW did not join within 10 s or --timeout; nothing was changed",
    "  3  the leader heard nothing from NEW for 30 s or --timeout; nothing was changed",
  ].join("\n"),
  examples: [
    "kvraft member replace 127.0.0.1:5003=127.0.0.1:5004",
    "kvraft member replace beta=delta",
    "kvraft member replace 8b5e0f1c2d3a4b5c=10.0.0.4:5001 10.0.0.2:5001=10.0.0.5:5001",
  ],
  run: (context, call) => {
    const replacements = call.positionals.map(parseReplacement);
    return withClient(context, call.settings, async (client, { timeoutMs }) =>
      tellChange(
        context,
        call,
        client,
        await changeWhenCaughtUp(context, client, { promote: [], replace: replacements }, timeoutMs),
      ),
    );
  },
};

function parseReplacement(text: string): NamedReplacement {
  const [old = "", next, ...more] = text.split("=");
  if (next === undefined || more.length > 0)
    throw usageError(`member replace found ${JSON.stringify(text)}, wanted OLD=NEW`, memberReplaceCommand);
  const [oldName, newName] = [old, next].map((part) => parseMemberName(part, memberReplaceCommand));
  return { old: oldName!, new: newName! };
}
