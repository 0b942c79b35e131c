/**
 * Reads a file of `etcdctl snapshot save` as a backup: a bbolt file, and then its SHA-256. Keys and values stay on the disk.
 */
import type { LastEvent } from "../../backup/last-events.ts";
import { ScratchMap } from "../../env/tables/scratch-map.ts";
import type { BackupRow, OtherRow } from "../../env/tables/sqlite-backup.ts";
import { attachedRowKey, encodeLeaseTimes, leaseRowKey } from "../../kv/lease/lease-rows.ts";
import { type Bytes, copyBytes, emptyBytes, fromUtf8, toHex } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import { frameBodyBytesMax } from "../../rpc/wire-limits.ts";
import { wideLevel } from "../../wire/feature-level.ts";
import {
  attachedBytesMax,
  attachedOverheadBytes,
  leasesMax,
  rolePermissionsMax,
  rolesMax,
  userBytesMax,
  userRolesMax,
  usersMax,
  wideLeaseKeyBytesMax,
  wideLeaseKeysMax,
} from "../../wire/state-limits.ts";
import { adminRole, isBcrypt, nameBytesMax } from "../../wire/users/user-change.ts";
import { encodeUserRow, keyOfUserRow, type UserRow } from "../../wire/users/user-rows.ts";
import { permissionOf } from "../permission-forms.ts";
import { leaseOf, shortenedTtlWarning, ttlMsOf } from "../translation.ts";
import { decode } from "../wire/decode.ts";
import type { Message, MessageName } from "../wire/messages.ts";
import { BoltFile, type Extent, hashOfBolt, type ReadableFile } from "./bolt-file.ts";

/** A key with its value must fit into one reply. */
const dataBytesMax = frameBodyBytesMax - 4096;

const numberMax = 2n ** 52n;

/** Where the newest version of a key is, and the size of the key with its value. */
type Newest = readonly [at: number, bytes: number, dataBytes: number, lease: string];

export class EtcdSnapshot {
  /** The index of the last entry that etcd has applied. Only after `check`. */
  appliedIndex = 0;
  /** The users and roles, and how often etcd has changed them. Only after `check` or `checkUsers`. */
  users: readonly UserRow[] = [];
  authRevision = 0;
  /** The names of etcd's users and roles, including those that kvraft cannot import. */
  names: { readonly users: readonly string[]; readonly roles: readonly string[] } = { users: [], roles: [] };
  /** Why the users could not be imported, so that `users` is empty. Set only with `isLenient`. */
  usersProblem: string | undefined;
  /** How the imported data differs from etcd's. Only after `check`. */
  warning: string | undefined;
  readonly #path: string;
  readonly #file: ReadableFile;
  #bolt!: BoltFile;
  readonly #isRestored: boolean;
  readonly #isLenient: boolean;
  readonly #keys: ScratchMap<Newest>;
  #longestKey: Bytes = emptyBytes;
  #largest = { key: emptyBytes as Bytes, dataBytes: 0 };
  readonly #leases = new Map<string, OtherRow>();
  readonly #attached: ScratchMap<0>;
  #users: OtherRow[] = [];
  /** The rows of the newest revision. */
  #lastRows: { readonly kind: LastEvent["kind"]; readonly place: Extent }[] = [];

  /**
   * With `isRestored`, the file is the database that etcdutl has restored, which has no SHA-256. With `isLenient`, users
   * that kvraft cannot hold are left out.
   */
  constructor(
    path: string,
    file: ReadableFile,
    options: { scratchDirectory?: string | undefined; isRestored?: boolean; isLenient?: boolean } = {},
  ) {
    const { scratchDirectory, isRestored = false, isLenient = false } = options;
    this.#isRestored = isRestored;
    this.#isLenient = isLenient;
    this.#keys = new ScratchMap(scratchDirectory);
    this.#attached = new ScratchMap(scratchDirectory);
    this.#path = path;
    this.#file = file;
  }

  /** Throws CORRUPTION for a corrupt file, and FORMAT for content that kvraft cannot hold. */
  *check() {
    try {
      const checksum = yield* this.#readUsers();
      this.#readLeases();
      const revision = yield* this.#readKeys();
      const counts = {
        ...(yield* this.#attach()),
        leases: this.#leases.size,
        expiringKeys: 0,
      };
      const origin = { clusterId: "unknown", index: 0, term: 0, createdAt: "unknown", version: "etcd" };
      return {
        ...origin,
        level: wideLevel,
        revision,
        clockMs: 0,
        ...counts,
        checksum,
        lastEvents: () => this.#lastEvents(),
      };
    } catch (error) {
      throw this.#explained(error);
    }
  }

  /** Like `check`, but reads no keys and leases. */
  *checkUsers(): Generator<ExaminationProgress, void> {
    try {
      yield* this.#readUsers();
    } catch (error) {
      throw this.#explained(error);
    }
  }

  /** The revision up to which etcd has compacted, or has begun to. Only after `check` or `checkUsers`. */
  get compactRevision(): number {
    const revisions = [...this.#bolt.entries("meta")].map(([name, { at }]) =>
      name.toString().endsWith("CompactRev")
        ? Number(this.#bolt.read({ at, bytes: 8 }).readBigUInt64BE())
        : 0,
    );
    return Math.max(0, ...revisions);
  }

  /** Yields the events of the revisions `first` to `last`. Throws DecodeError. Only after `check` or `checkUsers`. */
  *events(
    first: number,
    last: number,
  ): Generator<[revision: number, isDeletion: boolean, Message<"KeyValue">], void> {
    const start = Buffer.alloc(8);
    start.writeBigUInt64BE(BigInt(first));
    for (const [row, place] of this.#bolt.entries("key", start)) {
      const revision = Number(revisionOfRow(row));
      if (revision > last) return;
      if (revision >= first && place.bytes > 0)
        yield [revision, row.length === 18, this.#decode("KeyValue", place)];
    }
  }

  /** The events of the newest revision, as far as a compaction has left them. Only after `check`. */
  lastRevision(): { readonly kind: LastEvent["kind"]; readonly kv: Message<"KeyValue"> }[] {
    return this.#lastRows.map(({ kind, place }) => ({ kind, kv: this.#decode("KeyValue", place) }));
  }

  /** Throws FORMAT if a server with this `limits.keyBytes` could not read or delete every key. Only after `check`. */
  checkSizes(keyBytes: number): void {
    const shown = (key: Bytes): string => JSON.stringify(fromUtf8(key.subarray(0, 60)));
    const [longest, { key, dataBytes }] = [this.#longestKey, this.#largest];
    this.#need(
      dataBytes <= dataBytesMax,
      `the key ${shown(key)} and its value have ${dataBytes} bytes, at most ${dataBytesMax} fit`,
    );
    this.#need(
      longest.length <= keyBytes,
      `its longest key begins with ${shown(longest)} and has ${longest.length} bytes, at most ${keyBytes} are allowed`,
      "raise limits.keyBytes on all servers (up to 1MiB), or delete such keys in etcd and save again",
    );
  }

  /** Yields the rows in the order of the store. Only after `check`. */
  *rows(): Generator<BackupRow | OtherRow> {
    for (const [storeKey] of this.#attached) yield { storeKey, value: emptyBytes };
    for (const [key, [at, bytes, , lease]] of this.#keys) {
      const { value, createRevision, modRevision, version } = this.#decode("KeyValue", { at, bytes });
      const row = {
        key,
        value,
        created: Number(createRevision),
        modified: Number(modRevision),
        count: Number(version),
      };
      yield this.#leases.has(lease) ? { ...row, lease } : row;
    }
    yield* sorted([...this.#leases.values()]);
    yield* this.#users;
  }

  close(): void {
    this.#keys.close();
    this.#attached.close();
  }

  /** Returns the checksum of the file. */
  *#readUsers(): Generator<ExaminationProgress, string> {
    const checksum = this.#isRestored ? "" : yield* this.#checkHash();
    this.#bolt = new BoltFile(this.#file);
    if (!this.#bolt.has("key")) throw new DecodeError("it has no bucket of keys");
    const namesIn = (bucket: string): string[] =>
      Array.from(this.#bolt.entries(bucket), ([key]) => key.toString());
    this.names = { users: namesIn("authUsers"), roles: namesIn("authRoles") };
    try {
      this.#keepUsers(this.#userRows());
    } catch (error) {
      if (!(this.#isLenient && error instanceof UnusableContent)) throw error;
      this.usersProblem = error.problem;
      this.#keepUsers([this.#usersMeta(0)]);
    }
    for (const [key, { at }] of this.#bolt.entries("auth"))
      if (key.toString() === "authRevision")
        this.authRevision = Number(this.#bolt.read({ at, bytes: 8 }).readBigUInt64BE());
    return checksum;
  }

  #keepUsers(rows: readonly UserRow[]): void {
    this.users = rows;
    this.#users = sorted(rows.map((row) => ({ storeKey: keyOfUserRow(row), value: encodeUserRow(row) })));
    this.#need(
      this.#users.reduce((sum, row) => sum + row.storeKey.length + row.value.length, 0) <= userBytesMax,
      `users and roles take more than ${userBytesMax} bytes`,
    );
  }

  #explained(error: unknown): unknown {
    if (!(error instanceof DecodeError)) return error;
    return new KvraftError(
      "CORRUPTION",
      `Cannot use the snapshot "${this.#path}": ${error.message}; it is corrupt, use another one`,
    );
  }

  *#checkHash(): Generator<ExaminationProgress, string> {
    const end = this.#file.size() - 32;
    if (end % 512 !== 0) throw new DecodeError('it lacks the checksum that "etcdctl snapshot save" appends');
    const checksum = yield* hashOfBolt(this.#file, end, 0, 2 * end);
    if (checksum !== toHex(this.#file.read(end, 32))) throw new DecodeError("its checksum fails");
    return checksum;
  }

  /** A row's key is its revision, "_" and a number, and "t" for a deletion. Returns the revision of the snapshot. */
  *#readKeys(): Generator<ExaminationProgress, number> {
    const size = this.#file.size();
    const hashed = this.#isRestored ? 0 : size;
    let [revision, done] = [1n, 0];
    for (const [row, place] of this.#bolt.entries("key")) {
      const own = revisionOfRow(row);
      if (own !== revision) this.#lastRows = [];
      revision = own;
      // An empty row only raises the revision, as that of --bump-revision does.
      if (place.bytes === 0) continue;
      const { key, value, createRevision, modRevision, version, lease } = this.#decode("KeyValue", place);
      if (row.length === 18) this.#keys.delete(key);
      else if (
        modRevision !== revision ||
        createRevision < 1n ||
        createRevision > revision ||
        version < 1n ||
        version > revision << 16n ||
        version >= numberMax
      )
        throw new DecodeError("a key has an invalid create revision, mod revision or version");
      else
        this.#keys.set(key, [
          place.at,
          place.bytes,
          key.length + value.length,
          lease === 0n ? "" : leaseOf(lease),
        ]);
      this.#lastRows.push({ kind: row.length === 18 ? "delete" : "put", place });
      done += place.bytes;
      if (done > size) throw new DecodeError("its rows overlap");
      yield { done: hashed + done, total: hashed + size };
    }
    for (const [name, { at }] of this.#bolt.entries("meta"))
      if (name.toString() === "consistent_index")
        this.appliedIndex = Number(this.#bolt.read({ at, bytes: 8 }).readBigUInt64BE());
    // A compaction may have removed the last rows, if they were deletions.
    const { compactRevision } = this;
    if (compactRevision > revision) [revision, this.#lastRows] = [BigInt(compactRevision), []];
    if (revision >= numberMax) throw new DecodeError("its revision is too high");
    return Number(revision);
  }

  /** A key has one version in a revision, so only its last row counts. */
  #lastEvents(): LastEvent[] {
    const events = new Map<string, LastEvent>();
    for (const { kind, place } of this.#lastRows) {
      const key = copyBytes(this.#decode("KeyValue", place).key);
      events.set(toHex(key), { kind, key });
    }
    return [...events.values()];
  }

  /** Each lease starts anew, as it does in a restored etcd. */
  #readLeases(): void {
    for (const [, place] of this.#bolt.entries("lease")) {
      const { ID, TTL, RemainingTTL } = this.#decode("StoredLease", place);
      if (ID === 0n || TTL < 1n) throw new DecodeError("a lease has no id, or no TTL");
      this.#need(this.#leases.size < leasesMax, `it has more than ${leasesMax} leases`);
      const ttlMs = ttlMsOf(TTL);
      if (ttlMs < TTL * 1000n) this.warning ??= shortenedTtlWarning(leaseOf(ID));
      const deadlineMs = RemainingTTL > 0n ? Math.min(ttlMs, Number(RemainingTTL) * 1000) : ttlMs;
      this.#leases.set(leaseOf(ID), {
        storeKey: leaseRowKey(leaseOf(ID)),
        value: encodeLeaseTimes({ ttlMs, deadlineMs }),
      });
    }
  }

  /** Makes the rows that attach keys to leases, and measures the keys. */
  *#attach(): Generator<ExaminationProgress, { keys: number; bytes: number }> {
    const used = new Map<string, { readonly keys: number; readonly bytes: number }>();
    let [allKeys, allBytes, attachedBytes] = [0, 0, 0];
    for (const [key, [, , dataBytes, lease]] of this.#keys) {
      yield { done: 1, total: 1 };
      allKeys++;
      allBytes += dataBytes;
      if (key.length > this.#longestKey.length) this.#longestKey = key;
      if (dataBytes > this.#largest.dataBytes) this.#largest = { key, dataBytes };
      if (!this.#leases.has(lease)) continue;
      const { keys, bytes } = used.get(lease) ?? { keys: 0, bytes: 0 };
      const more = key.length + attachedOverheadBytes;
      used.set(lease, { keys: keys + 1, bytes: bytes + more });
      attachedBytes += more;
      this.#need(
        keys < wideLeaseKeysMax && bytes + more <= wideLeaseKeyBytesMax && attachedBytes <= attachedBytesMax,
        "too many keys have leases",
      );
      this.#attached.set(attachedRowKey(lease, key), 0);
    }
    return { keys: allKeys, bytes: allBytes };
  }

  #userRows(): UserRow[] {
    const rows: UserRow[] = [];
    const roles = new Set([adminRole]);
    for (const [key, place] of this.#bolt.entries("authRoles")) {
      const name = this.#nameOf(key);
      if (name === "root") continue;
      this.#need(name !== adminRole, "it has a role named admin, which in kvraft may do everything");
      const permissions = this.#decode("Role", place).keyPermission.flatMap(
        (each) => permissionOf(each) ?? [],
      );
      this.#need(
        roles.size <= rolesMax && permissions.length <= rolePermissionsMax,
        `it has over ${rolesMax} roles, or a role with over ${rolePermissionsMax} permissions`,
      );
      roles.add(name);
      rows.push({ kind: "role", name, permissions });
    }
    let principal = 0;
    for (const [key, place] of this.#bolt.entries("authUsers")) {
      const [name, user] = [this.#nameOf(key), this.#decode("User", place)];
      const hash = user.options?.noPassword ? "" : fromUtf8(user.password);
      this.#need(
        hash === "" || isBcrypt(hash),
        `the password of "${name}" is not hashed by bcrypt with a cost of 4 to 14`,
      );
      const own = user.roles
        .filter((role) => role !== adminRole)
        .map((role) => (role === "root" ? adminRole : role));
      this.#need(
        ++principal <= usersMax && own.length <= userRolesMax,
        `it has over ${usersMax} users, or a user with over ${userRolesMax} roles`,
      );
      rows.push({
        kind: "user",
        name,
        principal,
        generation: 1,
        hash,
        roles: own.filter((role) => roles.has(role)).sort(),
      });
    }
    return [...rows, this.#usersMeta(principal)];
  }

  #usersMeta(lastPrincipal: number): UserRow {
    const isEnabled = [...this.#bolt.entries("auth")].some(
      ([key, place]) => key.toString() === "authEnabled" && this.#bolt.read(place)[0] === 1,
    );
    return { kind: "meta", isEnabled, revision: 1, lastPrincipal, resets: [] };
  }

  #nameOf(key: Buffer): string {
    const name = key.toString();
    this.#need(
      key.length <= nameBytesMax && !/^$|^ | $|[:\p{Cc}\ufffd]/u.test(name),
      `${JSON.stringify(name.slice(0, 80))} cannot name a user or role`,
    );
    return name;
  }

  #decode<Name extends MessageName>(name: Name, place: Extent): Message<Name> {
    try {
      return decode(name, this.#bolt.read(place));
    } catch (error) {
      throw error instanceof KvraftError
        ? error
        : new DecodeError(`a row cannot be read: ${messageOf(error)}`);
    }
  }

  #need(holds: boolean, problem: string, wayOut = "change that in etcd, and save again"): void {
    if (!holds) throw new UnusableContent(this.#path, problem, wayOut);
  }
}

class UnusableContent extends KvraftError {
  readonly problem: string;

  constructor(path: string, problem: string, wayOut: string) {
    super("FORMAT", `Cannot use the snapshot "${path}": ${problem}; ${wayOut}`);
    this.problem = problem;
  }
}

function revisionOfRow(row: Buffer): bigint {
  if (row.length !== 17 && row.length !== 18) throw new DecodeError("a row has no revision");
  return row.readBigUInt64BE();
}

function sorted(rows: OtherRow[]): OtherRow[] {
  return rows.sort((one, other) => Buffer.compare(one.storeKey, other.storeKey));
}
