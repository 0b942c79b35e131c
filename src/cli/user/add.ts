import { formatClientUrl } from "../../client/client-url.ts";
import { KVError } from "../../client/kv-error.ts";
import { drawPassword } from "../../client/users/draw-password.ts";
import { equalBytes, toUtf8 } from "../../lib/bytes.ts";
import { defineCommand, usageError } from "../args.ts";
import { exitStatusOfChange } from "../auth/admin-command.ts";
import type { Client } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellWarning } from "../output/messages.ts";
import { printDone } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { loadBalancerFlag, loadBalancerOf } from "./load-balancer.ts";
import { noPasswordFlag, passwordAdvice, passwordSourceOf, userArgument } from "./new-password.ts";
import { clusterUrlOf, printUrl } from "./user-url.ts";

export const userAddCommand = defineCommand({
  name: "user add",
  foreignNames: ["user create"],
  summary: "Add a user",
  usage: "<user>",
  argumentsMin: 1,
  argumentsMax: Number.POSITIVE_INFINITY,
  flags: [
    {
      name: "prefix",
      value: "PREFIX",
      summary: "let the user read and write these keys, by a role of the same name",
    },
    { name: "read-only", summary: "with --prefix, let the user only read" },
    { name: "url", summary: "draw a password, and print a URL for KVRAFT_URL with it" },
    loadBalancerFlag,
    noPasswordFlag,
  ],
  details: [
    "Without --prefix, the new user may use no keys until kvraft user grant gives the user a role.",
    "The URL has the servers, the login and the CA. It is a secret, and is printed only once.",
    passwordAdvice,
    "",
    exitStatusOfChange,
  ].join("\n"),
  examples: [
    "kvraft user add shop --prefix shop/ --url",
    "kvraft user add alice --prefix shop/ --read-only",
    "kvraft user add backup --no-password",
  ],
  async run(context, call): Promise<number> {
    const { flags, settings } = call;
    const user = userArgument(call, userAddCommand);
    const prefix = flags.get("prefix")?.toString();
    if (prefix !== undefined && /(^|[\p{L}\p{N}*])$/u.test(prefix))
      throw usageError(
        `--prefix ${JSON.stringify(prefix)} does not end with a separator, as shop/ does; to cover all keys that begin ` +
          "with it, use kvraft role grant",
        userAddCommand,
      );
    if (flags.has("read-only") && prefix === undefined)
      throw usageError(
        "--read-only needs --prefix, which names the keys that the user may read",
        userAddCommand,
      );
    const access = flags.has("read-only") ? "read" : "readwrite";
    if (flags.has("url") && flags.has("no-password"))
      throw usageError("--url draws a password, so it does not go with --no-password", userAddCommand);
    const loadBalancer = loadBalancerOf(call, userAddCommand);
    if (loadBalancer !== undefined && !flags.has("url"))
      throw usageError("--load-balancer changes the URL, so it needs --url", userAddCommand);
    const passwordOf = flags.has("url")
      ? () => drawPassword()
      : passwordSourceOf(context, call, userAddCommand, user);
    return withClient(context, settings, async (client, target) => {
      const cluster = flags.has("url")
        ? await clusterUrlOf(context, target, client, loadBalancer)
        : undefined;
      const password = await passwordOf(target);
      if (prefix !== undefined) await addOwnRole(client, user, prefix, access);
      await client.users.add(user, password);
      if (prefix !== undefined) await client.users.grant(user, user);
      if (cluster !== undefined && !(await client.auth.status()).isEnabled)
        tellWarning(
          context,
          'authentication is disabled, so this URL may use all keys until "kvraft auth enable"',
        );
      const url = cluster && formatClientUrl({ ...cluster, login: { user, password: password! } });
      if (url === undefined) printDone(context, settings, "OK", { ok: true });
      else printUrl(context, settings, url);
      return exitStatus.done;
    });
  },
});

/** Takes a role that an interrupted command or a deleted user has left, unless that would give more than is asked for. */
async function addOwnRole(
  { users, roles }: Client,
  name: string,
  prefix: string,
  access: "read" | "readwrite",
): Promise<void> {
  const refuse = (why: string) =>
    new KVError("done", "ErrUsers", `Cannot add the user ${JSON.stringify(name)}: ${why}`);
  const all = await users.list();
  if (all.some((user) => user.name === name)) throw refuse("the user exists");
  const role = await roles.show(name);
  const isOwn =
    role?.permissions.every(
      (permission) =>
        "prefix" in permission &&
        equalBytes(permission.prefix, toUtf8(prefix)) &&
        access.includes(permission.access),
    ) !== false;
  if (all.some((user) => user.roles.includes(name)))
    throw refuse(
      "a role of this name is in use; choose another name, or leave out --prefix and grant a role",
    );
  if (!isOwn)
    throw refuse(
      'a role of this name has other permissions, and no users; choose another name, or use "role delete"',
    );
  if (role === undefined) await roles.add(name);
  await roles.grant(name, access, { prefix });
}
