import { withoutControls } from "../../lib/text.ts";
import { usageError } from "../args.ts";
import { changingCommand, showingCommand } from "../auth/admin-command.ts";
import type { Command } from "../context.ts";
import { emptyBoundError } from "../kv/range-flags.ts";
import { nameArgument } from "../login-options.ts";
import { warnOfGrant } from "./grant-warnings.ts";
import {
  coversAllKeys,
  permissionArgument,
  permissionFlags,
  permissionLines,
  roleJsonLine,
} from "./permission-words.ts";

const add = commandOnRole("add", {
  foreignNames: ["role create"],
  summary: "Add a role",
  details: "The new role has no permissions until kvraft role grant adds some.",
});

const remove = commandOnRole("delete", {
  foreignNames: ["role remove", "role rm", "role del"],
  summary: "Delete a role",
  details: "All users lose the role. The role admin cannot be deleted.",
});

const list = showingCommand(
  {
    name: "role list",
    foreignNames: ["roles", "role ls"],
    summary: "Print all roles",
    usage: "",
    details: "Prints one name on each line. With -o json, each line also has the permissions.",
    examples: ["kvraft role list"],
  },
  ({ settings }) =>
    async (client) => {
      const roles = await client.roles.list();
      return roles
        .map((role) =>
          settings.format === "json" ? roleJsonLine(role, settings) : `${withoutControls(role.name)}\n`,
        )
        .join("");
    },
);

const show = showingCommand(
  {
    name: "role show",
    foreignNames: ["role get"],
    summary: "Print the permissions of a role",
    usage: "<role>",
    details:
      "Prints each permission as kvraft role revoke takes it. The exit status is 1 when the role does not exist.",
    examples: ["kvraft role show shop"],
  },
  ({ positionals, settings }) => {
    const name = nameArgument("role", positionals[0]);
    return async (client) => {
      const role = await client.roles.show(name);
      return (
        role &&
        (settings.format === "json" ? roleJsonLine(role, settings) : permissionLines(role, settings).join(""))
      );
    };
  },
);

const grant = commandOnPermission("grant", {
  summary: "Let a role read or write keys",
  details:
    "Give one key, a prefix, a range or --all. The right to write does not include reading.\n" +
    "There are no wildcards. A grant only adds: to make keys read-only, revoke write.",
});

const revoke = commandOnPermission("revoke", {
  summary: "Take a permission from a role",
  details: "Name the keys exactly as they were granted. Other permissions that cover the same keys stay.",
});

export const roleCommands: readonly Command[] = [add, remove, list, show, grant, revoke];

type Texts = Pick<Command, "foreignNames" | "summary" | "details">;

function commandOnRole(verb: "add" | "delete", texts: Texts): Command {
  const name = `role ${verb}`;
  return changingCommand({ ...texts, name, usage: "<role>", examples: [`kvraft ${name} shop`] }, (call) => {
    const role = nameArgument("role", call.positionals[0]);
    return (client) => client.roles[verb](role);
  });
}

function commandOnPermission(verb: "grant" | "revoke", texts: Texts): Command {
  const name = `role ${verb}`;
  return changingCommand(
    {
      ...texts,
      name,
      foreignNames: [`${name}-permission`],
      usage: "<role> <access> [key]",
      details: `<access> is read, write or readwrite.\n${texts.details}`,
      argumentsMax: 4,
      takesBytes: true,
      flags: permissionFlags,
      examples: ["readwrite --prefix shop/", "read motd", "read --range a n"].map(
        (words) => `kvraft ${name} shop ${words}`,
      ),
    },
    (call, context, command) => {
      const role = nameArgument("role", call.positionals[0]);
      const permission = permissionArgument(call, command);
      if (verb === "grant" && coversAllKeys(permission) && !call.flags.has("all"))
        throw emptyBoundError("prefix" in permission ? "prefix" : "start", command);
      if (
        verb === "grant" &&
        call.flags.has("range") &&
        "start" in permission &&
        permission.start.length === 0
      )
        throw usageError(
          "The START of --range is empty; to grant all keys before END, write --end END",
          command,
        );
      return async (client) => {
        await client.roles[verb](role, permission.access, permission);
        if (verb === "grant") await warnOfGrant(context, call.settings, client, role, permission);
      };
    },
  );
}
