import type { Command } from "../context.ts";
import { jsonLine } from "../output.ts";
import { changingCommand, showingCommand } from "./admin-command.ts";

const openPeersWarning =
  "kvraft: warning: a stranger can still connect as a member, and needs no user; set clusterKey or peerTls on all servers\n";

const enable = changingCommand(
  {
    name: "auth enable",
    foreignNames: ["auth on"],
    summary: "Turn users on: demand a login, and check permissions",
    usage: "",
    details: [
      "First add a user with the role admin. Clients without a login are refused from then on.",
      "A client logs in with --user or KVRAFT_USER, or with a certificate that has the name of a user.",
      "The password comes from KVRAFT_PASSWORD, from the file in KVRAFT_PASSWORD_FILE, or from the terminal.",
    ].join("\n"),
    examples: ["kvraft auth enable"],
  },
  (_, { stderr }) =>
    async (client) => {
      const { checksPeers } = await client.auth.status();
      await client.auth.enable();
      if (checksPeers === false) stderr.write(openPeersWarning);
    },
);

const disable = changingCommand(
  {
    name: "auth disable",
    foreignNames: ["auth off"],
    summary: "Turn users off: everybody may do everything",
    usage: "",
    details: "The users and roles are kept for a later kvraft auth enable.",
    examples: ["kvraft auth disable --user root"],
  },
  () => (client) => client.auth.disable(),
);

const status = showingCommand(
  {
    name: "auth status",
    foreignNames: ["whoami", "login", "auth login"],
    summary: "Print whether users are on, and your own user",
    usage: "",
    details: "This command needs no login.",
    examples: ["kvraft auth status", "kvraft auth status --user alice"],
  },
  ({ settings }, { stderr }) =>
    async (client) => {
      const { isEnabled, user, checksPeers } = await client.auth.status();
      if (isEnabled && checksPeers === false) stderr.write(openPeersWarning);
      if (settings.format === "json") return jsonLine({ enabled: isEnabled, user: user ?? null });
      return `users are ${isEnabled ? "on" : "off"}; ${user === undefined ? "not logged in" : `logged in as ${user}`}\n`;
    },
);

export const authCommands: readonly Command[] = [enable, disable, status];
