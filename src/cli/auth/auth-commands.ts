import { KVError } from "../../client/kv-error.ts";
import type { User } from "../../client/users/user-list.ts";
import { adminRole } from "../../wire/users/user-change.ts";
import type { Command } from "../context.ts";
import { jsonLine } from "../output/output.ts";
import { changingCommand, showingCommand } from "./admin-command.ts";

const openPeersWarning =
  "kvraft: warning: anybody can still connect as a member, without a login; set clusterKey or peerTls on all servers\n";

const enable = changingCommand(
  {
    name: "auth enable",
    foreignNames: ["auth on"],
    summary: "Enable authentication: require a login, and check permissions",
    usage: "",
    details: [
      "First add a user with the role admin. Clients without a login are refused from then on.",
      "An administrator needs a password, or must run this command with their certificate.",
      "A client logs in with --user or KVRAFT_USER, or with a certificate that has the name of a user.",
      "The password comes from KVRAFT_PASSWORD, from the file in KVRAFT_PASSWORD_FILE, or from the terminal.",
    ].join("\n"),
    examples: ["kvraft auth enable"],
  },
  (_, { stderr }) =>
    async (client) => {
      const { isEnabled, user, checksPeers } = await client.auth.status();
      if (!isEnabled) checkLockOut(await client.users.list(), user);
      await client.auth.enable();
      if (checksPeers === false) stderr.write(openPeersWarning);
    },
);

/**
 * Prevents `auth enable` from locking out all administrators. Throws unless at least one administrator can still log in: one
 * who has a password, or the user that this command is logged in as (`own`).
 */
function checkLockOut(users: readonly User[], own: string | undefined): void {
  const admins = users.filter(({ roles }) => roles.includes(adminRole));
  // If there is no administrator at all, do not throw: the servers refuse `auth enable` with their own error.
  if (admins.length === 0 || admins.some(({ name, hasPassword }) => hasPassword || name === own)) return;
  // The outcome "done" normally means that the servers ran the request. Here it serves only to get exit status 1, the same
  // status as when the servers refuse `auth enable`.
  throw new KVError(
    "done",
    "ErrUsers",
    "Cannot enable authentication: no administrator has a password, and this command is not logged in with " +
      'the certificate of one; set a password with "kvraft user password", or give --cert and --key of an ' +
      "administrator (the servers then need tls.clientCa)",
  );
}

const disable = changingCommand(
  {
    name: "auth disable",
    foreignNames: ["auth off"],
    summary: "Disable authentication: everybody may do everything",
    usage: "",
    details: "The users and roles are kept for a later kvraft auth enable.",
    examples: ["kvraft auth disable --user root"],
  },
  () => (client) => client.auth.disable(),
);

const revokeTokens = changingCommand(
  {
    name: "auth revoke-tokens",
    summary: "Revoke all login tokens of a running secure cluster",
    usage: "",
    details: [
      "Replaces the keys that sign tokens, as is needed after a leak of the cluster key or of a data directory.",
      "Passwords and URLs stay valid, but any client may have to log in again, and to open its watches again.",
      "The command needs the role admin and secure: true. A standby has its own signing keys, so run it there too.",
    ].join("\n"),
    examples: ["kvraft auth revoke-tokens"],
  },
  () => (client) => client.auth.revokeTokens(),
);

const status = showingCommand(
  {
    name: "auth status",
    foreignNames: ["whoami", "login", "auth login"],
    summary: "Print whether authentication is enabled, and your own user",
    usage: "",
    details: "This command needs no login. In scripts, read the field enabled of -o json.",
    examples: ["kvraft auth status", "kvraft auth status --user alice"],
  },
  ({ settings }, { stdout, stderr }) =>
    async (client) => {
      const { isEnabled, user, checksPeers } = await client.auth.status();
      if (isEnabled && checksPeers === false) stderr.write(openPeersWarning);
      if (settings.format === "json") return jsonLine({ enabled: isEnabled, user: user ?? null });
      // Scripts match the piped text, so it stays as earlier releases print it.
      const state = stdout.isTerminal
        ? `authentication is ${isEnabled ? "enabled" : "disabled"}`
        : `users are ${isEnabled ? "on" : "off"}`;
      return `${state}; ${user === undefined ? "not logged in" : `logged in as ${user}`}\n`;
    },
);

export const authCommands: readonly Command[] = [enable, disable, revokeTokens, status];
