import { defineCommand } from "../args.ts";

export const memberSyncCommand = defineCommand({
  name: "member sync",
  summary: "Remove and reserve members to match a list of addresses",
  usage: "<host:port>...",
  argumentsMin: 1,
  argumentsMax: Number.POSITIVE_INFINITY,
  isShellOnly: true,
  flags: [
    { name: "within", value: "PATTERN", summary: "remove other members whose host:port matches this glob" },
    { name: "optional-credentials", summary: "only warn if the password file is missing, or TLS fails" },
    { name: "dry-run", summary: "only print the changes" },
    { name: "yes", summary: "do not ask" },
  ],
  details: [
    "Run it before you stop or start the servers. It removes surplus members in one change, and none without --within.",
    "It reserves a voter for each missing address, which an empty server there claims. The peer port of that server",
    "must be as far from its port as those of the voters are. It promotes no learner, and is safe to repeat.",
    "",
    "So that it blocks no installation or recovery, it passes with a warning if no member answers, or if there is no",
    "leader and nothing to remove. But it fails if --endpoints then has a surplus server that may be running, or if DNS",
    "fails for such a server and no member answers. --timeout limits each step.",
    "",
    "Exit status:",
    "  0  the members match, or a warning says why they may not",
    "  1  the answer was no; nothing was changed",
    "  2  no address is a voter, or the remaining voters would have no quorum or a corrupt file; nothing was changed",
    "  3  a surplus member could not be removed; keep its server",
    "  4  the login was refused, or lacks the role admin",
    "  5  the outcome is unknown; run the command again",
  ].join("\n"),
  examples: [
    "kvraft member sync db1:5001 db2:5001 db3:5001 --within 'db*:5001' --dry-run",
    "kvraft member sync 127.0.0.1:5001 --within '127.0.0.1:*' --yes",
  ],
  run: async (context, call): Promise<number> =>
    (await import("./sync-run.ts")).runSync(context, call, memberSyncCommand),
});
