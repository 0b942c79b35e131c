import { clusterLogin } from "../../kv/users/login.ts";
import { adminRole, nameBytesMax } from "../../kv/users/user-change.ts";
import { passwordBytesMax } from "../../kv/users/user-messages.ts";
import { ServiceError } from "../../service/service-error.ts";
import { type Call, type Method, method } from "../call.ts";
import { code, errors, ownError } from "../errors.ts";
import { logIn } from "../logins.ts";
import type { Draft, Message } from "../wire/messages.ts";
import { change, done, newestUsers, root, usersOf } from "./accounts.ts";

/** The leader makes the key for tokens a moment after the first user. A login waits this often for it. */
const keyWaitsMax = 40;
const keyWaitMs = 50;

export const authMethods: readonly Method[] = [
  method({
    name: "etcdserverpb.Auth/Authenticate",
    routes: ["auth/authenticate"],
    input: "AuthenticateRequest",
    output: "AuthenticateResponse",
    isPublic: true,
    answer: authenticate,
  }),
  method({
    name: "etcdserverpb.Auth/AuthStatus",
    routes: ["auth/status"],
    input: "Nothing",
    output: "AuthStatusResponse",
    isPublic: true,
    async answer(call) {
      await catchUpAsServer(call);
      const { isEnabled, revision } = usersOf(call).meta;
      return { ...done(call), enabled: isEnabled, authRevision: BigInt(revision + 1) };
    },
  }),
  method({
    name: "etcdserverpb.Auth/AuthEnable",
    routes: ["auth/enable"],
    input: "Nothing",
    output: "Done",
    async answer(call) {
      const { meta, byName } = await newestUsers(call);
      if (meta.isEnabled) return done(call);
      const user = byName.get(root);
      if (user === undefined) throw errors.noRootUser;
      if (!user.roles.includes(adminRole)) throw errors.noRootRole;
      return change(call, { type: "enable" });
    },
  }),
  method({
    name: "etcdserverpb.Auth/AuthDisable",
    routes: ["auth/disable"],
    input: "Nothing",
    output: "Done",
    async answer(call) {
      const { meta } = await newestUsers(call);
      return meta.isEnabled ? change(call, { type: "disable" }) : done(call);
    },
  }),
];

async function authenticate(
  call: Call,
  { name, password }: Message<"AuthenticateRequest">,
): Promise<Draft<"AuthenticateResponse">> {
  const users = usersOf(call);
  if (!users.meta.isEnabled) await catchUpAsServer(call);
  if (!users.meta.isEnabled) throw errors.authNotEnabled;
  if (Buffer.byteLength(name) > nameBytesMax || Buffer.byteLength(password) > passwordBytesMax)
    throw errors.authFailed;
  for (let waits = 0; users.signingKeys.length === 0 && waits < keyWaitsMax && !call.isGone; waits++)
    await new Promise<void>((resume) => call.clock.after(keyWaitMs, resume));
  const { token } = await logIn(
    call.host.gateway,
    { type: "password", user: name, password },
    call.client,
  ).catch((error: unknown) => {
    if (!(error instanceof ServiceError)) throw error;
    if (error.status === "ErrUnauthenticated") throw errors.authFailed;
    throw error.status === "ErrBusy" ? ownError(code.resourceExhausted, error.message) : error;
  });
  if (token === "") throw errors.authNotEnabled;
  return { ...done(call), token };
}

/** For calls that anybody may make. */
async function catchUpAsServer(call: Call): Promise<void> {
  await call.db.catchUp({
    source: call.source,
    login: clusterLogin,
    timeoutMs: call.timeoutMs,
    get isGone() {
      return call.isGone;
    },
  });
}
