import type { Command } from "../context.ts";
import { helpOn } from "../manual/help.ts";

export const etcdCommand: Command = {
  name: "etcd",
  summary: "Run one server with etcd's flags",
  usage: "[flags of etcd]",
  argumentsMin: 0,
  argumentsMax: 0,
  isShellOnly: true,
  flags: [
    { name: "config-file", value: "FILE", summary: "read etcd's YAML file, in place of flags and variables" },
    { name: "print-config", summary: "print these flags as YAML for kvraft server, and end" },
  ],
  details: [
    "Takes the flags of etcd 3.5 to 3.7 and their ETCD_* variables. docs/reference/etcd-flags.md says what becomes",
    "of each. KVRAFT_* variables give the settings for which etcd has no flag. With no flags, the server serves",
    "localhost:2379, and keeps its data in default.etcd. A link to the binary that is named etcd runs this command.",
    "Signals and exit statuses are those of kvraft server.",
  ].join("\n"),
  examples: ["kvraft etcd", "kvraft etcd --config-file /etc/etcd/etcd.yml --print-config"],
  run: async (context, { positionals }, groups) =>
    (await import("./run-etcd.ts")).runAsEtcd(context, positionals, () =>
      helpOn(etcdCommand, groups, "plain"),
    ),
};
