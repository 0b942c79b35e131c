import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";

export const configExampleCommand: Command = {
  name: "config example",
  summary: "Print a server's configuration that explains every setting",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: "The file starts one server on this machine. The other settings are comments with their defaults.",
  examples: ["kvraft config example", "kvraft config example > example.yml"],
  async run(context, call) {
    const text = (await import("../../config/every-option.ts")).everyOption();
    context.stdout.write(call.settings.format === "json" ? jsonLine({ text }) : text);
    return exitStatus.done;
  },
};
