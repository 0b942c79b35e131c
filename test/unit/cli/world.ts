import { type Address, formatAddress } from "../../../src/address/address.ts";
import { judgeUpgrade } from "../../../src/api/upgrade.ts";
import type { SnapshotSource } from "../../../src/backup/save.ts";
import type { Client, Context, Environment } from "../../../src/cli/context.ts";
import { runCommandLine } from "../../../src/cli/main/commands.ts";
import { type GivenRange, keyOf } from "../../../src/client/arguments/given-range.ts";
import type { CallOptions } from "../../../src/client/call-options.ts";
import type { RemovedNode } from "../../../src/client/cluster/member-list.ts";
import type {
  BatchChange,
  GivenBytes,
  MemberChange,
  MemberList,
  MemberReference,
  MemberStatus,
  NodeStatus,
  RangeOptions,
  ReadOptions,
  Scan,
  ScanOptions,
  SnapshotOptions,
  StaleOptions,
  VersionsOptions,
} from "../../../src/client/kv-client.ts";
import { failureOf, KVError } from "../../../src/client/kv-error.ts";
import { CompoundWrites } from "../../../src/client/writes/compound-writes.ts";
import { NewTransaction } from "../../../src/client/writes/transaction-builder.ts";
import { type Bytes, concatBytes, fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { planChange } from "../../../src/replica/members/change-plan.ts";
import { type Member, membersOf, type RemovedMember } from "../../../src/replica/members/members.ts";
import { FakeDatabase } from "./fake-database.ts";
import "./load-ahead.ts";

/** An error with an outcome, like a KVError of the client library. */
export class FakeKvError extends Error {
  readonly outcome: "not-done" | "refused" | "unknown";

  constructor(outcome: "not-done" | "refused" | "unknown", message: string) {
    super(message);
    this.outcome = outcome;
  }
}

/** Makes a member. Its id and its port both end with `number`. */
export function memberOf(number: number, role: MemberStatus["role"], lag: number | undefined): MemberStatus {
  const match = lag === undefined ? undefined : 5000 - lag;
  const behind = role === "learner" && lag !== undefined && lag > 100 ? `it lacks ${lag} entries` : undefined;
  return {
    ...(behind === undefined ? {} : { behind }),
    nodeId: `00000000000000a${number}`,
    address: `127.0.0.1:500${number}`,
    role,
    match,
    lag,
    isActive: true,
  };
}

/** A client of a cluster of three that keeps its data in a map. Each call throws `failure` when that is set. */
export class FakeClient implements Client {
  readonly database = new FakeDatabase();
  readonly #compound = new CompoundWrites((...change) => {
    this.#mayFail();
    return this.database.send(...change);
  });
  nodes: NodeStatus[] = [];
  failure: Error | undefined;
  isClosed = false;
  memberList: MemberStatus[] = [1, 2, 3].map((number) => memberOf(number, "voter", 0));
  leader = "127.0.0.1:5001";
  removed: RemovedNode[] = [];
  /** Runs before the leader judges a change. It can change the members after the command has read the list. */
  beforeChange: () => void = () => {};
  /** Runs before each answer with the list of members. */
  beforeMembers: () => void = () => {};
  /** All requests to change the members, also the refused ones. */
  readonly changes: MemberChange[] = [];
  /** All requests for a snapshot. */
  readonly snapshots: SnapshotOptions[] = [];
  /** The answer to a request for a snapshot. */
  source: SnapshotSource | undefined;

  /** The records by their keys in hexadecimal digits. */
  get records() {
    return this.database.records;
  }

  async getBytes(key: GivenBytes, options?: ReadOptions): Promise<Bytes | undefined> {
    return (await this.getRecord(key, options))?.value;
  }

  async getRecord(key: GivenBytes, { revision }: ReadOptions = {}) {
    this.#mayFail();
    return this.database.at(revision).get(toHex(keyOf(key)));
  }

  async getMany(keys: Iterable<GivenBytes>, { revision }: ReadOptions = {}) {
    this.#mayFail();
    return [...keys].map((key) => this.database.at(revision).get(toHex(keyOf(key))));
  }

  isClusterReplaced(): boolean {
    return false;
  }

  scan(options?: ScanOptions) {
    this.#mayFail();
    return scanOf(this.database.scan(options));
  }

  versions(key: GivenBytes, options?: VersionsOptions) {
    this.#mayFail();
    return scanOf(this.database.versions(keyOf(key), options));
  }

  async count(options?: RangeOptions): Promise<number> {
    return (await Array.fromAsync(this.scan(options))).length;
  }

  /** The age of the state that stale reads see. */
  ageMs: number | undefined = 1200;

  async getStale(key: Bytes, { maxAgeMs = Number.POSITIVE_INFINITY }: StaleOptions = {}) {
    this.#mayFail();
    if (maxAgeMs < (this.ageMs ?? Number.POSITIVE_INFINITY))
      throw new KVError(
        "refused",
        "ErrStale",
        `Cannot get: found a state that is too old, wanted at most ${maxAgeMs} ms`,
      );
    return { value: this.records.get(toHex(key)), ageMs: this.ageMs };
  }

  async put(key: GivenBytes, value: GivenBytes): Promise<number> {
    this.#mayFail();
    return this.database.run({ type: "put", key: keyOf(key), value: keyOf(value), returnsPrevious: false });
  }

  async delete(key: GivenBytes): Promise<boolean> {
    this.#mayFail();
    const hasKey = this.records.has(toHex(keyOf(key)));
    await this.database.run({ type: "delete", key: keyOf(key), returnsPrevious: false });
    return hasKey;
  }

  putIfAbsent(key: GivenBytes, value: GivenBytes): Promise<boolean> {
    return this.#compound.putIfAbsent(key, value, {});
  }

  putIfRevision(key: GivenBytes, value: GivenBytes, revision: number): Promise<boolean> {
    return this.#compound.putIfRevision(key, value, revision, {});
  }

  compareAndSet(key: GivenBytes, expected: GivenBytes | undefined, value: GivenBytes): Promise<boolean> {
    return this.#compound.compareAndSet(key, expected, value, {});
  }

  increment(key: GivenBytes, by: bigint | number = 1): Promise<bigint> {
    return this.#compound.increment(key, by, {});
  }

  batch(changes: Iterable<BatchChange>, _?: CallOptions): Promise<number> {
    return this.#compound.batch(changes, {});
  }

  async deleteRange(range: GivenRange): Promise<number> {
    const keys = await Array.fromAsync(this.scan(range), ({ key }) => key);
    await this.database.run(...keys.map((key) => ({ type: "delete", key, returnsPrevious: false }) as const));
    return keys.length;
  }

  transaction(): NewTransaction {
    return new NewTransaction(this.database.send);
  }

  async compact(revision = this.database.revision): Promise<number> {
    this.#mayFail();
    const { database } = this;
    if (revision < database.oldestRevision || revision > database.revision)
      throw failureOf("compact the history", "ErrRevision");
    database.oldestRevision = revision;
    return revision;
  }

  // test/cluster/coordination runs the commands with these calls against real servers.
  declare changes: Client["changes"];
  declare expire: Client["expire"];
  declare persist: Client["persist"];
  declare leases: Client["leases"];
  declare users: Client["users"];
  declare roles: Client["roles"];
  declare auth: Client["auth"];
  declare watch: Client["watch"];
  declare lock: Client["lock"];
  declare elect: Client["elect"];
  declare observe: Client["observe"];

  statusFromHere() {
    return this.status();
  }

  async status(): Promise<NodeStatus[]> {
    this.#mayFail();
    return this.nodes;
  }

  readonly finalized: number[] = [];

  async upgradeStatus() {
    return judgeUpgrade(await this.status())!;
  }

  async finalizeUpgrade(level: number): Promise<void> {
    this.finalized.push(level);
  }

  async members(): Promise<MemberList> {
    this.#mayFail();
    this.beforeMembers();
    const leaderId = this.memberList.find(({ address }) => address === this.leader)?.nodeId ?? "";
    const members = [...this.memberList];
    return { clusterId: "00000000000000c1", leader: this.leader, leaderId, members, removed: this.removed };
  }

  /** Judges the change with the code of a real leader. */
  async changeMembers(change: MemberChange): Promise<void> {
    this.#mayFail();
    this.changes.push(change);
    this.beforeChange();
    const named = (reference: MemberReference) =>
      typeof reference === "string" ? { nodeId: reference, address: "" } : reference;
    const { promote = [], remove = [], replace = [] } = change;
    const plan = planChange(
      membersOf(this.memberList as unknown as Member[], this.removed as RemovedMember[]),
      {
        promote: promote.map(named),
        remove: remove.map(named),
        replace: replace.map((pair) => ({ old: named(pair.old), new: named(pair.new) })),
      },
    );
    if (plan.kind === "refused") throw new KVError("refused", "ErrMembers", plan.text);
    if (plan.kind === "done") return;
    const isIn = (ids: readonly string[]) => (member: MemberStatus) => ids.includes(member.nodeId);
    const behind = this.memberList.filter(isIn(plan.promote)).find((member) => member.behind !== undefined);
    if (behind !== undefined)
      throw new KVError("refused", "ErrBehind", `${behind.address}: ${behind.behind}`);
    this.removed = [...this.removed, ...this.memberList.filter(isIn(plan.remove))];
    this.memberList = this.memberList
      .filter((member) => !isIn(plan.remove)(member))
      .map((member) => (isIn(plan.promote)(member) ? { ...member, role: "voter" } : member));
  }

  async snapshot(options: SnapshotOptions = {}): Promise<SnapshotSource> {
    this.#mayFail();
    this.snapshots.push(options);
    return this.source!;
  }

  async transferLeadership(to?: string): Promise<void> {
    this.#mayFail();
    const heir = (member: MemberStatus) =>
      to === undefined ? member.address !== this.leader : member.nodeId === to;
    this.leader = this.memberList.find(heir)!.address;
  }

  duplicate(): Client {
    return this;
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }

  #mayFail(): void {
    if (this.failure !== undefined) throw this.failure;
  }
}

function scanOf<Row>(rows: AsyncGenerator<Row>): Scan<Row> {
  return Object.assign(rows, { revision: undefined }) as unknown as Scan<Row>;
}

/** For a REPL whose client the test provides. */
export const anyTarget = { servers: [], source: "the test", timeoutMs: 5000, login: async () => ({}) };

/** A context in memory. Its functions are fields, because commands copy a context to change a part of it. */
export class World implements Context {
  readonly client = new FakeClient();
  readonly files = new Map<string, Bytes>();
  readonly #out: Bytes[] = [];
  readonly #err: string[] = [];
  input: Bytes[] = [];
  /** Whether the reader of stdout has closed the pipe. */
  isReaderGone = false;
  /** The answers to the questions that commands ask. */
  readonly answers: string[] = [];
  environment: Environment = {};
  readonly homeDir = "/home/u";
  /** The arguments of the last `openClient`. */
  opened: { servers: string[]; timeoutMs: number } | undefined;
  readonly stdin = {
    isTerminal: false,
    hasContent: true,
    chunks: () => chunksOf(this.input),
  };
  readonly stdout = {
    isTerminal: false,
    write: (data: string | Bytes) => void this.#out.push(typeof data === "string" ? toUtf8(data) : data),
    send: async (data: Bytes) => {
      this.#out.push(data.slice());
      return !this.isReaderGone;
    },
  };
  readonly stderr = {
    isTerminal: false,
    write: (data: string | Bytes) => void this.#err.push(typeof data === "string" ? data : fromUtf8(data)),
    send: async () => true,
  };

  readFile = async (path: string): Promise<Bytes | undefined> => {
    return this.files.get(path);
  };

  openFile = (path: string) => {
    const content = this.files.get(path);
    return content && { bytes: content.length, chunks: [content] };
  };

  askSecret = (question: string) => this.ask(question);

  ask = async (question: string): Promise<string> => {
    this.#err.push(question);
    return this.answers.shift()!;
  };

  /** Ends the running command as Ctrl-C does. Undefined when the command does not listen for Ctrl-C. */
  interrupt: ((status: 130 | 143) => void) | undefined;

  onInterrupt = (stop: (status: 130 | 143) => void): (() => void) => {
    this.interrupt = stop;
    return () => {
      this.interrupt = undefined;
    };
  };

  openClient = async (servers: readonly Address[], timeoutMs: number): Promise<Client> => {
    this.opened = { servers: servers.map(formatAddress), timeoutMs };
    return this.client;
  };

  /** Returns the bytes that were written to stdout since the last call. */
  takeBytes(): Bytes {
    return concatBytes(this.#out.splice(0));
  }

  /** Runs a command line. Returns its exit status and its output. */
  async run(...args: string[]): Promise<{ status: number; out: string; err: string }> {
    const status = await runCommandLine(this, args);
    return { status, out: fromUtf8(this.takeBytes()), err: this.#err.splice(0).join("") };
  }
}

async function* chunksOf(chunks: readonly Bytes[]): AsyncGenerator<Bytes> {
  yield* chunks;
}
