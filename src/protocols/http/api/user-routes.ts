import type { Static, TObject } from "@sinclair/typebox";
import { formatClientUrl } from "../../../client/client-url.ts";
import { drawPassword } from "../../../client/users/draw-password.ts";
import { makeRoomForShapes } from "../../../env/shapes.ts";
import { type Bytes, fromUtf8Strict } from "../../../lib/bytes.ts";
import { KvraftError } from "../../../lib/error.ts";
import { badRequest, HttpError } from "../../http1/http-error.ts";
import { jsonResponse } from "../../http1/response.ts";
import { decodeField, formOf, formsOf } from "../../json/byte-fields.ts";
import { isJsonObject } from "../../json/document.ts";
import { roleJson } from "../../json/records.ts";
import { check } from "../../json/schema.ts";
import { passwordOf, unauthenticated, usersUnknown } from "../authorization.ts";
import { serverOf } from "../http-host.ts";
import type { ApiCall, Route } from "./route.ts";
import { schemas } from "./schemas.ts";

export const userRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/auth",
    name: "whoAmI",
    summary:
      "Show whether authentication is enabled, the caller's name and permissions, and whether this port takes writes",
    responses: { 200: "Auth" },
    isPublic: true,
    counts: "nothing",
    answer: async (call) => jsonResponse(await call.host.accessOf(call)),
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
      const { user, password } = await bodyOf(call, schemas.Login);
      const { token, lifeMs, isUnsure } = await serverOf(call.host).guard.logIn(
        passwordOf(user, password),
        call.exchange,
      );
      if (isUnsure) throw usersUnknown();
      if (token === "")
        throw unauthenticated("There is no such user. Authentication is disabled, so requests need no token");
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
    {
      method: "POST",
      path: "/v1/users",
      name: "addUser",
      summary: "Add a user. With url, draw its password, and answer with a URL for KVRAFT_URL",
      body: "NewUser",
    },
    addUser,
  ),
  change(
    { method: "DELETE", path: "/v1/users/{user}", name: "deleteUser", summary: "Delete a user" },
    ({ client, given, writeOptions }) => client.users.delete(given.user!, writeOptions),
  ),
  change(
    {
      method: "PUT",
      path: "/v1/users/{user}/password",
      name: "setPassword",
      summary: "Replace a password",
      body: "Password",
    },
    async (call) => {
      const { host, client, given } = call;
      const { password } = await bodyOf(call, schemas.Password);
      if (host.server === undefined && (await client.auth.status()).user === given.user)
        throw ownLoginOfCommand();
      await client.users.setPassword(given.user!, password);
    },
  ),
  change(
    {
      method: "PUT",
      path: "/v1/auth/password",
      name: "changeOwnPassword",
      summary: "Replace the caller's own password",
      body: "OwnPassword",
    },
    async (call) => {
      if (call.host.server === undefined) throw ownLoginOfCommand();
      const { present, password } = await bodyOf(call, schemas.OwnPassword);
      await call.client.users.changeOwnPassword(present, password);
    },
  ),
  change(
    { method: "POST", path: "/v1/roles", name: "addRole", summary: "Add a role", body: "NewRole" },
    async (call) => call.client.roles.add((await bodyOf(call, schemas.NewRole)).name, call.writeOptions),
  ),
  change(
    { method: "DELETE", path: "/v1/roles/{role}", name: "deleteRole", summary: "Delete a role" },
    ({ client, given, writeOptions }) => client.roles.delete(given.role!, writeOptions),
  ),
  ...(["grant", "revoke"] as const).flatMap((verb) => [
    change(
      {
        method: verb === "grant" ? "PUT" : "DELETE",
        path: "/v1/users/{user}/roles/{role}",
        name: `${verb}Role`,
        summary: verb === "grant" ? "Give a role to a user" : "Take a role from a user",
      },
      ({ client, given, writeOptions }) => client.users[verb](given.user!, given.role!, writeOptions),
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
        const { access, all, ...fields } = await bodyOf(call, schemas.Permission);
        const bounds = asBadRequest(() => boundsOf(fields));
        if (all && Object.keys(bounds).length > 0)
          throw badRequest(
            '"all" does not go together with a key, a prefix or a range; give only one of them',
          );
        if (!all && Object.keys(bounds).length === 0)
          throw badRequest('no keys are named; give "key", "prefix", "start" or "end", or "all":true');
        if (verb === "grant") refuseEmptyBounds(bounds);
        await call.client.roles[verb](
          call.given.role!,
          access,
          all ? { prefix: "" } : bounds,
          call.writeOptions,
        );
      },
    ),
  ]),
];

async function addUser(call: ApiCall): Promise<{ readonly url: string } | undefined> {
  const { name: user, password: given, url } = await bodyOf(call, schemas.NewUser);
  if (!url) return void (await call.client.users.add(user, given ?? null));
  if (given !== undefined) throw badRequest('"url" draws a password, so it does not go with "password"');
  const cluster = await call.host.clusterUrlOf(call).catch((error: unknown) => {
    throw error instanceof KvraftError && error.code === "USAGE" ? badRequest(error.message) : error;
  });
  const password = drawPassword();
  await call.client.users.add(user, password);
  return { url: formatClientUrl({ ...cluster, login: { user, password } }) };
}

function ownLoginOfCommand(): HttpError {
  return new HttpError(
    400,
    "BadRequest",
    'Cannot change the password: kvraft console would lose its own login. Use "kvraft user password", ' +
      "and then start kvraft console with the new password",
  );
}

/** Makes a route that changes users or roles. The client library's TypeError for invalid input becomes status 400. */
function change(route: Omit<Route, "responses" | "answer">, run: (call: ApiCall) => Promise<unknown>): Route {
  const answer = async (call: ApiCall) => {
    const fields = await run(call).catch((error: unknown) => {
      throw error instanceof TypeError ? new HttpError(400, "BadRequest", error.message) : error;
    });
    return jsonResponse(Object.assign({ ok: true }, fields));
  };
  // The fingerprint of a request is a fast hash, which would weaken the slow hash of a password.
  const hasPassword = route.body === "NewUser" || route.body === "Password" || route.body === "OwnPassword";
  return { ...route, isOneCommand: !hasPassword, responses: { 200: "Done" }, answer };
}

async function bodyOf<Schema extends TObject>(
  { body, turns }: ApiCall,
  schema: Schema,
): Promise<Static<Schema>> {
  const parse = (): unknown => {
    makeRoomForShapes(body);
    return JSON.parse(fromUtf8Strict(body) ?? "");
  };
  // The message of JSON.parse would quote the body, which may have a password.
  const json = await turns.run(parse).catch(() => undefined);
  if (!isJsonObject(json))
    throw badRequest(`the body must be a JSON object with a string in ${schema.required!.join(" and ")}`);
  asBadRequest(() => check(schema, json, "the body"));
  return json as Static<Schema>;
}

function asBadRequest<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    throw error instanceof KvraftError ? badRequest(error.message) : error;
  }
}

function boundsOf(fields: Readonly<Record<string, string>>): Record<string, Bytes> {
  const bounds: Record<string, Bytes> = {};
  for (const name of ["key", "prefix", "start", "end"]) {
    const form = formOf(formsOf(name), fields);
    if (form !== undefined) bounds[name] = decodeField(fields[form.name]!, form.encoding, name);
  }
  return bounds;
}

/** An empty prefix or start often comes from a variable that was not set. */
function refuseEmptyBounds({ prefix, start, end }: Readonly<Record<string, Bytes>>): void {
  if (end?.length === 0)
    throw badRequest('"end" is empty, so no key is before it; give one, or leave it out');
  if (prefix?.length !== 0 && start?.length !== 0) return;
  const explicit =
    end === undefined
      ? 'write "all":true in its place to grant all keys'
      : 'leave it out to grant all keys below "end"';
  throw badRequest(`"${prefix?.length === 0 ? "prefix" : "start"}" is empty; give one, or ${explicit}`);
}
