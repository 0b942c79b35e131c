import { defineCommand } from "../args.ts";
import { withClient } from "../with-client.ts";
import { benchFlags, benchPlanOf } from "./bench-flags.ts";
import { BenchRun } from "./bench-run.ts";

export const benchCommand = defineCommand({
  name: "bench",
  foreignNames: ["benchmark", "perf"],
  summary: "Measure the throughput and the latency of a cluster",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: benchFlags,
  details: [
    "Uses only keys that begin with --prefix and a new random name. Deletes them at the end, also after Ctrl-C. The load",
    "slows down other clients, and its writes push older values out of the history.",
    "",
    "A txn compares one key and puts it. With --rate, a latency counts from the time at which the request was due.",
    "The exit status is 1 when a request has failed.",
  ].join("\n"),
  examples: [
    "kvraft bench",
    "kvraft bench --mix get=9,put=1 --distribution zipf --value-size 16-4KiB",
    "kvraft bench --rate 5000 --seconds 60 -o json",
  ],
  run: async (context, call): Promise<number> => {
    const plan = benchPlanOf(call, benchCommand);
    return withClient(context, call.settings, (client) =>
      new BenchRun(context, plan, client).run(call.settings.format),
    );
  },
});
