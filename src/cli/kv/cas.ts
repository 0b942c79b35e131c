import { defineCommand } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { tellProblem } from "../output/messages.ts";
import { decodeArgument, printDone } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";
import { lifetimeFlags, lifetimeIn } from "./lifetime-flags.ts";

export const casCommand = defineCommand({
  name: "cas",
  foreignNames: ["compare-and-set", "compare-and-swap", "compareandset", "swap", "replace"],
  summary: "Change a value only if it is the expected one",
  usage: "<key> <old> <new>",
  argumentsMin: 3,
  argumentsMax: 3,
  takesBytes: true,
  keyArguments: 1,
  flags: lifetimeFlags,
  details: [
    "Compares and stores in one step: of several clients that try it at the same time, only one succeeds. OLD and NEW are",
    "always the text itself. For a key that does not exist yet, use kvraft put --if-absent.",
    "",
    "Exit status:",
    "  0  the value was OLD, and is NEW now",
    "  1  the key has another value or does not exist; nothing was changed",
  ].join("\n"),
  examples: ["kvraft cas door open closed"],
  run: async (context, call): Promise<number> => {
    const { settings, positionals } = call;
    const [key, old, next] = positionals.map((text, at) =>
      decodeArgument(text, settings.encoding, at === 0 ? "key" : "value"),
    );
    const lifetime = lifetimeIn(call, casCommand);
    return withBriefClient(context, settings, async (client) => {
      if (!(await client.compareAndSet(key!, old!, next!, lifetime))) {
        tellProblem(context, "ConditionFalse", "not stored: the key does not have the expected value");
        return exitStatus.negative;
      }
      printDone(context, settings, "OK", { ok: true });
      return exitStatus.done;
    });
  },
});
