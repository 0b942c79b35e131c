import { roleJson } from "../../client/record-json.ts";
import type { Access } from "../../kv/users/user-change.ts";
import { type Bytes, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { abridged } from "../../lib/text.ts";
import { badRequest, HttpError } from "../../port/http-error.ts";
import { jsonResponse } from "../../port/response.ts";
import { passwordOf, unauthenticated, usersUnknown } from "../authorization.ts";
import type { ApiCall, Route } from "./route.ts";

export const userRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/auth",
    name: "whoAmI",
    summary:
      "Show whether users are on, whose credentials the request has, and whether this port takes writes",
    responses: { 200: "Auth" },
    isPublic: true,
    counts: "nothing",
    answer: async ({ guard, host, headers, exchange }) => {
      const visitor = await guard.identify(headers, exchange).catch((error: unknown) => {
        if (!(error instanceof HttpError && error.status === 401)) throw error;
      });
      const user = visitor?.name || undefined;
      return jsonResponse({ usersOn: host.gateway.usersAreOn, user, writesAllowed: guard.allowsWrites });
    },
  },
  {
    method: "POST",
    path: "/v1/login",
    name: "login",
    summary: "Exchange a password for a token, which every member accepts",
    body: "Login",
    responses: { 200: "Token" },
    isPublic: true,
    counts: "nothing",
    answer: async (call) => {
      const { user, password } = await textsOf(call, ["user", "password"]);
      const { token, lifeMs, isUnsure } = await call.guard.logIn(passwordOf(user, password), call.exchange);
      if (isUnsure) throw usersUnknown();
      if (token === "")
        throw unauthenticated("There is no such user. Users are off, so requests need no token");
      return jsonResponse({ token, lifeMs });
    },
  },
  {
    method: "GET",
    path: "/v1/users",
    name: "listUsers",
    summary: "List the users with their roles",
    responses: { 200: "Users" },
    answer: async ({ client }) => jsonResponse({ users: await client.users.list() }),
  },
  {
    method: "GET",
    path: "/v1/roles",
    name: "listRoles",
    summary: "List the roles with their permissions",
    responses: { 200: "Roles" },
    answer: async ({ client }) =>
      jsonResponse({ roles: (await client.roles.list()).map((role) => roleJson(role)) }),
  },
  change(
    { method: "POST", path: "/v1/users", name: "addUser", summary: "Add a user", body: "NewUser" },
    async (call) => {
      const { name, password } = await textsOf(call, ["name"], ["password"]);
      await call.client.users.add(name, password ?? null);
    },
  ),
  change(
    { method: "DELETE", path: "/v1/users/{user}", name: "deleteUser", summary: "Delete a user" },
    ({ client, given }) => client.users.delete(given.user!),
  ),
  change(
    {
      method: "PUT",
      path: "/v1/users/{user}/password",
      name: "setPassword",
      summary: "Replace a password",
      body: "Password",
    },
    async (call) =>
      call.client.users.setPassword(call.given.user!, (await textsOf(call, ["password"])).password),
  ),
  change(
    { method: "POST", path: "/v1/roles", name: "addRole", summary: "Add a role", body: "NewRole" },
    async (call) => call.client.roles.add((await textsOf(call, ["name"])).name),
  ),
  change(
    { method: "DELETE", path: "/v1/roles/{role}", name: "deleteRole", summary: "Delete a role" },
    ({ client, given }) => client.roles.delete(given.role!),
  ),
  ...(["grant", "revoke"] as const).flatMap((verb) => [
    change(
      {
        method: verb === "grant" ? "PUT" : "DELETE",
        path: "/v1/users/{user}/roles/{role}",
        name: `${verb}Role`,
        summary: verb === "grant" ? "Give a role to a user" : "Take a role from a user",
      },
      ({ client, given }) => client.users[verb](given.user!, given.role!),
    ),
    change(
      {
        method: "POST",
        path: `/v1/roles/{role}/${verb}`,
        name: `${verb}Permission`,
        summary:
          verb === "grant" ? "Let a role use a key, a prefix or a range" : "Take a permission from a role",
        body: "Permission",
      },
      async (call) => {
        const bounds = ["key", "prefix", "start", "end"].flatMap((name) => [name, `${name}Base64`]);
        const { access, ...keys } = await textsOf(call, ["access"], bounds);
        await call.client.roles[verb](call.given.role!, access as Access, bytesOfFields(keys));
      },
    ),
  ]),
];

/** Makes a route that changes users or roles. The client library's TypeError for invalid input becomes status 400. */
function change(route: Omit<Route, "responses" | "answer">, run: (call: ApiCall) => Promise<void>): Route {
  const answer = async (call: ApiCall) => {
    await run(call).catch((error: unknown) => {
      throw error instanceof TypeError ? new HttpError(400, "BadRequest", error.message) : error;
    });
    return jsonResponse({ ok: true });
  };
  return { ...route, responses: { 200: "Done" }, answer };
}

/** Parses a body that is a JSON object of strings. Error messages never include the values, which may be passwords. */
async function textsOf<Name extends string>(
  { body, turns }: ApiCall,
  required: readonly Name[],
  optional: readonly string[] = [],
): Promise<Record<Name, string> & Record<string, string>> {
  const json = await turns.run(() => JSON.parse(fromUtf8Strict(body) ?? "")).catch(() => undefined);
  const known = [...required, ...optional];
  if (!required.every((name) => typeof json?.[name] === "string"))
    throw badRequest(`the body must be a JSON object with a string in ${required.join(" and ")}`);
  for (const [name, value] of Object.entries(json)) {
    if (!known.includes(name))
      throw badRequest(`unknown field ${JSON.stringify(abridged(name))}; wanted one of ${known.join(", ")}`);
    if (typeof value !== "string" || !value.isWellFormed()) throw badRequest(`"${name}" must be a string`);
  }
  return json;
}

/** Converts fields such as `prefix` and `prefixBase64` into one field `prefix` with bytes. */
function bytesOfFields(texts: Record<string, string>): Record<string, Bytes> {
  const fields: Record<string, Bytes> = {};
  for (const [field, text] of Object.entries(texts)) {
    const name = field.replace(/Base64$/, "");
    if (name in fields) throw badRequest(`found "${name}" and "${name}Base64"; give only one of them`);
    fields[name] = name === field ? toUtf8(text) : Buffer.from(text, "base64");
    // `Buffer.from` silently skips invalid base64. Refuse such input: a shortened prefix would grant access to more keys.
    if (name !== field && fields[name].toBase64() !== text)
      throw badRequest(`"${field}" must be base64, padded with =`);
  }
  return fields;
}
