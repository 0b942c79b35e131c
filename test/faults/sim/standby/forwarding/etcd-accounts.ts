import type { Clock } from "../../../../../src/env/clock.ts";
import type { Passwords } from "../../../../../src/env/crypto/passwords.ts";
import type { BoltWriter } from "../../../../../src/etcd-format/snapshot/bolt-writer.ts";
import { encode } from "../../../../../src/etcd-format/wire/encode.ts";
import { toUtf8 } from "../../../../../src/lib/bytes.ts";
import { login } from "../site.ts";

/** It has the form of a hash of bcrypt, and takes no time to compute. */
const hashOf = (password: string): string =>
  `$2a$04$${new Bun.CryptoHasher("sha256").update(password).digest("hex").slice(0, 53)}`;

/** Lets a server check the passwords of the model. */
export function etcdPasswords(clock: Clock): Passwords {
  return {
    hash: (password, done) => void clock.after(20, () => done(hashOf(password))),
    verify: (password, hash, done) => void clock.after(20, () => done(hashOf(password) === hash)),
  };
}

/** The users of the model of etcd, which itself checks no permission. All have one password, and each role may read all keys. */
export class EtcdAccounts {
  isEnabled = false;
  revision = 0;
  readonly roles = new Set<string>();
  /** The roles of each user. */
  readonly users = new Map<string, string[]>();

  writeTo(bolt: BoltWriter): void {
    const all = { permType: 0, key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    for (const name of [...this.roles].sort().map((role) => toUtf8(role)))
      bolt.add(name, encode("Role", { name, keyPermission: [all] }));
    bolt.endBucket("authRoles");
    for (const user of [...this.users.keys()].sort()) {
      const [name, password] = [toUtf8(user), toUtf8(hashOf(login.password))];
      bolt.add(name, encode("User", { name, password, roles: this.users.get(user) }));
    }
    bolt.endBucket("authUsers");
    const revision = Buffer.alloc(8);
    revision.writeBigUInt64BE(BigInt(this.revision));
    bolt.add(toUtf8("authEnabled"), Uint8Array.of(Number(this.isEnabled)));
    bolt.add(toUtf8("authRevision"), revision);
    bolt.endBucket("auth");
  }
}
