import { keyOf, rangeOf } from "../../../src/client/arguments/given-range.ts";
import {
  clientEndsOf,
  compare,
  type GivenRange,
  KVClient,
  KVError,
  type Operation,
  operations,
} from "../../../src/client/kv-client.ts";
import type { Dialer } from "../../../src/env/net/net.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { guestKeys, guestPrefix, type Identity, type PermissionChecker } from "./permission-checker.ts";
import type { ClientWorld } from "./sim-client.ts";
import { SimProcess } from "./sim-process.ts";

export interface GuestWorld extends Pick<ClientWorld, "timeline" | "net" | "trace" | "addresses"> {
  readonly checker: PermissionChecker;
  /** Runs `step` again and again until the faults are over, with pauses of up to `pauseMsMax`. */
  repeat(process: SimProcess, pauseMsMax: number, step: () => Promise<unknown>): void;
}

/** The ranges that guests use, and that roles grant. They overlap, and two have no end. */
export const guestRanges: readonly GivenRange[] = [
  { prefix: `${guestPrefix}a/` },
  { prefix: `${guestPrefix}b/` },
  { start: `${guestPrefix}a/2`, end: `${guestPrefix}b/2` },
  { start: `${guestPrefix}a/2` },
  { start: `${guestPrefix}b/` },
];

interface Visit extends Identity {
  readonly client: KVClient;
}

/** A user whose rights change all the time. It tries every kind of call on every key, whether it may or not. */
export class SimGuest {
  readonly name: string;
  /** The password that the administrator has last tried to set. The guest uses its old one until it is refused. */
  password = "first";
  readonly #world: GuestWorld;
  readonly #prng: Prng;
  readonly #process: SimProcess;
  #visit: Visit;
  #number = 0;
  #watchedRevision = 0;

  constructor(world: GuestWorld, name: string, prng: Prng) {
    this.name = name;
    this.#world = world;
    this.#prng = prng;
    this.#process = new SimProcess(world.timeline, { name });
    this.#visit = this.#newVisit();
  }

  start(): void {
    for (const call of [this.#write, this.#write, this.#read, this.#watch])
      this.#world.repeat(this.#process, 300, () => this.#try(call));
  }

  /** Every second client reaches only one machine, which must forward the requests unless it leads. */
  #newVisit(): Visit {
    const { addresses, checker } = this.#world;
    const identity = { user: this.name, password: this.password };
    const only = this.#prng.chance(1, 2) ? this.#prng.pick(addresses.slice(0, 3)).host : undefined;
    const wires = this.#world.net.of(this.#process, this.name);
    const closedPort = 9;
    const net: Dialer = {
      connect: (host, port, ...rest) =>
        wires.connect(host, host === (only ?? host) ? port : closedPort, ...rest),
    };
    const newName = () => {
      const name = this.#newText();
      checker.sessions.set(name, identity);
      return name;
    };
    const env = { clock: this.#process, net, newName };
    return {
      ...identity,
      client: new KVClient(clientEndsOf(addresses, env), { env, timeoutMs: 2000, ...identity }),
    };
  }

  async #try(call: (visit: Visit) => PromiseLike<unknown>): Promise<void> {
    const { checker, trace } = this.#world;
    const visit = this.#visit;
    try {
      await call(visit);
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      trace.add(`${this.name} ${error.code}: ${error.message}`);
      if (error.code === "ErrPermission") checker.counts.forbiddenCalls++;
      if (error.code === "ErrUnauthenticated") checker.counts.endedLogins++;
      const isStuck =
        error.code === "Deadline" ||
        (error.code === "ErrUnauthenticated" && visit.password !== this.password);
      if (!isStuck || visit !== this.#visit) return;
      this.#visit = this.#newVisit();
      void visit.client.close();
    }
  }

  /** The checker finds the writes in the log, also those with an unknown outcome. */
  readonly #write = async ({ client }: Visit): Promise<unknown> => {
    const [dice, key] = [this.#prng.int(1, 12), this.#prng.pick(guestKeys)];
    if (dice <= 3) return client.put(key, this.#newText());
    if (dice === 4) return client.delete(key);
    if (dice === 5) return client.roles.add(this.name);
    return await this.#transaction(client, 1);
  };

  /** The transactions are small, so that often a single part is forbidden. */
  #transaction(client: KVClient, depth: number) {
    const prng = this.#prng;
    const conditions = prng.chance(1, 3)
      ? [compare.createdOf(prng.pick([...guestKeys, ...guestRanges])).is(0)]
      : [];
    const branch = () => (prng.chance(2, 3) ? [this.#operation(client, depth)] : []);
    return client
      .transaction()
      .if(...conditions)
      .then(...branch())
      .else(...branch());
  }

  #operation(client: KVClient, depth: number): Operation<unknown> {
    const [key, range] = [this.#prng.pick(guestKeys), this.#prng.pick(guestRanges)];
    if (depth < 3 && this.#prng.chance(1, 5))
      return operations.transaction(this.#transaction(client, depth + 1));
    const previous = { returnsPrevious: true } as const;
    return this.#prng.pick<Operation<unknown>>([
      operations.get(key),
      operations.range(range),
      operations.put(key, this.#newText()),
      operations.put(key, this.#newText(), previous),
      operations.delete(key, previous),
      operations.deleteRange(range),
      operations.deleteRange(range, previous),
    ]);
  }

  readonly #read = async (visit: Visit): Promise<void> => {
    const { checker } = this.#world;
    const { client } = visit;
    const [key, range, since] = [this.#prng.pick(guestKeys), this.#prng.pick(guestRanges), checker.version];
    const [keys, read] = this.#prng.pick([
      [keyOf(key), () => client.get(key)],
      [keyOf(key), () => client.getMany([key])],
      [keyOf(key), () => Array.fromAsync(client.versions(key))],
      [rangeOf(range), () => client.count(range)],
      [rangeOf(range), () => Array.fromAsync(client.scan(range))],
    ] as const);
    await read();
    checker.wasRead(visit, keys, since);
  };

  /** Some watches begin in the past, so that a server has events for them at once. */
  readonly #watch = async (visit: Visit): Promise<void> => {
    const { checker } = this.#world;
    const since = checker.version;
    const from = this.#prng.chance(1, 3) && this.#watchedRevision > 0 ? { from: this.#watchedRevision } : {};
    const watch = visit.client.watch({ ...this.#prng.pick(guestRanges), ...from });
    this.#process.after(this.#prng.int(500, 4000), () => watch.close());
    await watch.started;
    try {
      for await (const { revision, events } of watch) {
        for (const { key } of events) checker.wasWatched(visit, key, revision, since);
        this.#watchedRevision = revision;
      }
    } catch (error) {
      if (error instanceof KVError && error.code === "ErrPermission") checker.counts.revokedWatches++;
      throw error;
    }
  };

  #newText(): string {
    return `${this.name}/${++this.#number}`;
  }
}
