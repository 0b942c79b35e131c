import { defineCommand, parsedFlag } from "../args.ts";

export const consoleCommand = defineCommand({
  name: "console",
  summary: "Open the web console, with the login of this command",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  isShellOnly: true,
  flags: [
    { name: "port", value: "N", summary: "the port on 127.0.0.1 (default: a free one)" },
    { name: "no-browser", summary: "only print the link" },
  ],
  details: [
    "Serves the console on this machine until Ctrl-C, and prints a link. At a terminal, it also opens the link.",
    "Whoever has the link can do what this command may do. The browser gets neither a password nor the cluster key.",
    "",
    "On a machine without a browser, choose a port, and forward it with ssh -L PORT:127.0.0.1:PORT.",
  ].join("\n"),
  examples: ["kvraft console", "kvraft console --port 8080 --no-browser"],
  async run(context, call): Promise<number> {
    const parsePort = (text: string): number | undefined =>
      /^[1-9]\d{0,4}$/.test(text) && Number(text) < 65_536 ? Number(text) : undefined;
    const port = parsedFlag(call, "port", consoleCommand, "a number from 1 to 65535", parsePort) ?? 0;
    const opensBrowser = context.stdout.isTerminal && !call.flags.has("no-browser");
    return (await import("./serve-console.ts")).serveConsole(context, call.settings, port, opensBrowser);
  },
});
