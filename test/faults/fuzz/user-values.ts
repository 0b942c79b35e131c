import type { Credential, Grant } from "../../../src/api/calls/users.ts";
import type { Prng } from "../../../src/env/prng.ts";
import type { Permission, UserChange } from "../../../src/wire/users/user-change.ts";
import type { UserRow } from "../../../src/wire/users/user-rows.ts";
import { randomBytes, randomId, randomNumber, randomText } from "./mutate.ts";

const hash = `$argon2id$v=19$m=19456,t=2,p=1$${"s".repeat(43)}$${"h".repeat(43)}`;
const secret = new Uint8Array(32).fill(7);

function randomPermission(prng: Prng): Permission {
  const range = { start: randomBytes(prng, 3), end: prng.chance(1, 3) ? undefined : randomBytes(prng, 3) };
  return { access: prng.pick(["read", "write", "readwrite"] as const), range };
}

/** The names repeat often, so that a series of changes meets the users and roles that it has added. */
export function randomUserChange(prng: Prng): UserChange {
  const name = () => prng.pick(["admin", "a", "b", randomText(prng, 20)]);
  const [user, role] = [name(), name()];
  return prng.pick<UserChange>([
    { type: prng.pick(["enable", "disable"] as const) },
    { type: prng.pick(["add-user", "set-password"] as const), user, hash: prng.pick(["", hash]) },
    { type: "delete-user", user },
    { type: "rotate-password", user, hash },
    { type: "rotate-password", user, hash, generation: prng.pick([1, 2, 3]) },
    { type: "finish-rotation", user },
    { type: "change-own-password", user, hash, generation: prng.pick([1, 2, 3]) },
    { type: prng.pick(["grant-role", "revoke-role"] as const), user, role },
    { type: prng.pick(["add-role", "delete-role"] as const), role },
    { type: prng.pick(["grant-permission", "revoke-permission"] as const), role, ...randomPermission(prng) },
    { type: "add-signing-key", secret },
    { type: "reset", id: randomId(prng) },
  ]);
}

export function randomCredential(prng: Prng): Credential {
  return prng.pick<Credential>([
    { type: "password", user: randomText(prng, 20), password: randomText(prng, 100) },
    { type: "token", token: randomText(prng, 100) },
    { type: "certificate" },
  ]);
}

export function randomGrant(prng: Prng): Grant {
  return { name: randomText(prng, 20), token: randomText(prng, 100), lifeMs: randomNumber(prng) };
}

/** Users and roles have the empty name here, so that every key has two bytes. */
export function randomUserRow(prng: Prng): UserRow {
  const [large, small] = [randomNumber(prng), prng.u32()];
  return prng.pick<UserRow>([
    {
      kind: "meta",
      isEnabled: prng.chance(1, 2),
      revision: large,
      lastPrincipal: small,
      resets: [randomId(prng)],
    },
    { kind: "user", name: "", principal: small, generation: 1, hash, roles: [`r${randomText(prng, 20)}`] },
    { kind: "role", name: "", permissions: [randomPermission(prng), randomPermission(prng)] },
    { kind: "keys", keys: [{ madeAtMs: large, secret }] },
  ]);
}
