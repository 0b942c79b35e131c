import type { User } from "../../client/kv-client.ts";
import { withoutControls } from "../../lib/text.ts";
import { changingCommand, showingCommand } from "../auth/admin-command.ts";
import type { Call, Client, Command } from "../context.ts";
import { nameArgument } from "../login-options.ts";
import { jsonLine } from "../output/output.ts";
import { permissionLines } from "../role/permission-words.ts";
import { userAddCommand } from "./add.ts";
import { olderPasswordText } from "./older-password-lines.ts";
import { userPasswordCommand } from "./password.ts";
import { userRotateCommand } from "./rotate.ts";

const remove = changingCommand(
  {
    name: "user delete",
    foreignNames: ["user remove", "user rm", "user del"],
    summary: "Delete a user",
    usage: "<user>",
    details:
      "All logins, tokens and watches of the user end. While authentication is enabled, the last administrator must stay.",
    examples: ["kvraft user delete alice"],
  },
  ({ positionals }) => {
    const user = nameArgument("user", positionals[0]);
    return (client) => client.users.delete(user);
  },
);

const list = showingCommand(
  {
    name: "user list",
    foreignNames: ["users", "user ls"],
    summary: "Print all users",
    usage: "",
    details: "Prints one line for each user: the name, a tab, and the roles, or - without a role.",
    examples: ["kvraft user list"],
  },
  ({ settings }) =>
    async (client) =>
      (await client.users.list()).map(settings.format === "json" ? jsonLine : userLine).join(""),
);

const show = showingCommand(
  {
    name: "user show",
    foreignNames: ["user get"],
    summary: "Print the roles of a user, and their permissions",
    usage: "<user>",
    details: [
      "During a rotation, an administrator also sees which hosts have used the older password or its tokens at each member",
      "since its start, and which members and sites were not asked.",
      "Every user may ask for their own name. The exit status is 1 when the user does not exist.",
    ].join("\n"),
    examples: ["kvraft user show alice"],
  },
  ({ positionals, settings }) => {
    const name = nameArgument("user", positionals[0]);
    return async (client) => {
      const user = await client.users.show(name);
      if (user === undefined) return undefined;
      const olderPassword = user.isRotating && (await client.users.olderPassword(name));
      if (settings.format === "json") return jsonLine({ ...user, olderPassword });
      const passwords = user.isRotating
        ? "with two passwords"
        : `${user.hasPassword ? "with" : "without"} a password`;
      const lines = [`user ${name}, ${passwords}\n`];
      for (const roleName of user.roles) {
        const role = await client.roles.show(roleName);
        if (role !== undefined)
          lines.push(`role ${roleName}\n`, ...permissionLines(role, settings).map((line) => `  ${line}`));
      }
      if (olderPassword) lines.push(olderPasswordText(olderPassword, Date.now()));
      return withoutControls(lines.join(""));
    };
  },
);

const grant = changingCommand(
  {
    name: "user grant",
    foreignNames: ["user grant-role"],
    summary: "Give a role to a user",
    usage: "<user> <role>",
    details: "The role admin always exists. Its users may use all keys, and administer the cluster.",
    examples: ["kvraft user grant root admin"],
  },
  (call) => changeRoles("grant", call),
);

const revoke = changingCommand(
  {
    name: "user revoke",
    foreignNames: ["user revoke-role"],
    summary: "Take a role from a user",
    usage: "<user> <role>",
    details: "The change also holds for open connections and watches.",
    examples: ["kvraft user revoke alice shop"],
  },
  (call) => changeRoles("revoke", call),
);

export const userCommands: readonly Command[] = [
  userAddCommand,
  remove,
  list,
  show,
  userPasswordCommand,
  userRotateCommand,
  grant,
  revoke,
];

function changeRoles(verb: "grant" | "revoke", { positionals }: Call): (client: Client) => Promise<void> {
  const [user, role] = [nameArgument("user", positionals[0]), nameArgument("role", positionals[1])];
  return (client) => client.users[verb](user, role);
}

function userLine({ name, roles }: User): string {
  return withoutControls(`${name}\t${roles.join(",") || "-"}\n`);
}
