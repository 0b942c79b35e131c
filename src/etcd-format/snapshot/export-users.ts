import { compareBytes, toUtf8 } from "../../lib/bytes.ts";
import { adminRole, isBcrypt } from "../../wire/users/user-change.ts";
import type { UserRow } from "../../wire/users/user-rows.ts";
import { etcdPermissionOf } from "../permission-forms.ts";
import { encode } from "../wire/encode.ts";
import type { BoltWriter } from "./bolt-writer.ts";

/** Writes etcd's three buckets about users. `rows` are in the order of the store. */
export function exportUsers(
  bolt: BoltWriter,
  rows: readonly UserRow[],
): { warnings: string[]; locksOut: boolean } {
  const meta = rows.find((row) => row.kind === "meta");
  const users = rows.filter((row) => row.kind === "user");
  const roles = new Map(rows.flatMap((row) => (row.kind === "role" ? [[row.name, row.permissions]] : [])));
  const admins = users.filter((user) => user.roles.includes(adminRole));
  if (admins.length > 0 || meta?.hasRoot === true) roles.set(adminRole, []);
  let ordinaryRoot = "root";
  while (roles.has(ordinaryRoot)) ordinaryRoot += "-kvraft";
  const nameOf = (role: string): string =>
    role === adminRole ? "root" : role === "root" ? ordinaryRoot : role;
  // etcd finds roles and permissions by binary search.
  const inOrder = (names: Iterable<string>): string[] =>
    [...names].sort((a, b) => compareBytes(toUtf8(nameOf(a)), toUtf8(nameOf(b))));

  for (const role of inOrder(roles.keys())) {
    const name = toUtf8(nameOf(role));
    const keyPermission = roles
      .get(role)!
      .map(etcdPermissionOf)
      .sort((a, b) => compareBytes(a.key!, b.key!));
    bolt.add(name, encode("Role", { name, keyPermission }));
  }
  bolt.endBucket("authRoles");

  const lost = users.filter(({ hash }) => hash !== "" && !isBcrypt(hash));
  for (const user of users) {
    // No password matches an empty hash. With `noPassword`, etcd would also ignore every new one.
    const [name, password] = [toUtf8(user.name), toUtf8(isBcrypt(user.hash) ? user.hash : "")];
    const options = { noPassword: user.hash === "" };
    bolt.add(name, encode("User", { name, password, roles: inOrder(user.roles).map(nameOf), options }));
  }
  bolt.endBucket("authUsers");

  const isEnabled = meta?.isEnabled === true;
  const revision = Buffer.alloc(8);
  revision.writeBigUInt64BE(BigInt(meta?.revision || 1));
  bolt.add(toUtf8("authEnabled"), Uint8Array.of(Number(isEnabled)));
  bolt.add(toUtf8("authRevision"), revision);
  bolt.endBucket("auth");

  const warnings: string[] = [];
  if (lost.length > 0)
    warnings.push(
      'etcd reads only bcrypt hashes, so these users have no password until "etcdctl user passwd" gives one: ' +
        lost.map(({ name }) => JSON.stringify(name)).join(", "),
    );
  if (roles.has("root"))
    warnings.push(`the role root is named ${ordinaryRoot}, because etcd's root may do everything`);
  return { warnings, locksOut: isEnabled && admins.every((admin) => lost.includes(admin)) };
}
