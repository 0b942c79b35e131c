import { passwordBytesMax } from "../../../api/calls/users.ts";
import { ServiceError } from "../../../api/service-error.ts";
import { code, errors, isTransient, ownError } from "../../../etcd-format/errors.ts";
import type { Draft, Message } from "../../../etcd-format/wire/messages.ts";
import { messageOf } from "../../../lib/error.ts";
import { adminRole, nameBytesMax } from "../../../wire/users/user-change.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "../call.ts";
import { logIn } from "../logins.ts";
import { asServer } from "./access.ts";
import { change, done, newestUsers, root, usersOf } from "./accounts.ts";

export const authMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.Auth/Authenticate",
    routes: ["auth/authenticate"],
    input: "AuthenticateRequest",
    output: "AuthenticateResponse",
    isPublic: true,
    // Give transient errors a text that etcd does not use. etcd's Go client logs in before it resumes a watch, and gives up
    // after any of etcd's own errors.
    answer: (call, request) =>
      authenticate(call, request).catch((error: unknown) => {
        throw isTransient(error)
          ? ownError(code.unavailable, `cannot log in now: ${messageOf(error)}`)
          : error;
      }),
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/AuthStatus",
    routes: ["auth/status"],
    input: "Nothing",
    output: "AuthStatusResponse",
    isPublic: true,
    checksToken: true,
    async answer(call) {
      if (call.isStranger) return { ...done(call), enabled: true };
      await call.db.catchUp(asServer(call));
      const { isEnabled, revision } = usersOf(call).meta;
      return { ...done(call), enabled: isEnabled, authRevision: BigInt(revision + 1) };
    },
  }),
  grpcMethod({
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
  grpcMethod({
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
  call: GrpcCall,
  { name, password }: Message<"AuthenticateRequest">,
): Promise<Draft<"AuthenticateResponse">> {
  const users = usersOf(call);
  if (!users.meta.isEnabled) await call.db.catchUp(asServer(call), "own cluster");
  if (!users.meta.isEnabled) throw errors.authNotEnabled;
  if (Buffer.byteLength(name) > nameBytesMax || Buffer.byteLength(password) > passwordBytesMax)
    throw errors.authFailed;
  const { token } = await logIn(call.host, { type: "password", user: name, password }, call.client).catch(
    (error: unknown) => {
      if (!(error instanceof ServiceError) || error.status !== "ErrUnauthenticated") throw error;
      // A member that does not catch up may lack the user or the newest password, so the client must try another member.
      throw call.db.watches.isStranded ? errors.stopped : errors.authFailed;
    },
  );
  if (token === "") throw errors.authNotEnabled;
  call.isStranger = false;
  return { ...done(call), token };
}
