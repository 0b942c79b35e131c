import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";

export const licensesCommand: Command = {
  name: "licenses",
  summary: "Print the licences of the software that kvraft contains",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  examples: ["kvraft licenses"],
  async run(context, call) {
    const { default: text } = await import("../../../dist/notices/notices.txt");
    context.stdout.write(call.settings.format === "json" ? jsonLine({ text }) : text);
    return exitStatus.done;
  },
};
