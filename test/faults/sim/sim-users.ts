import { type Access, clientEndsOf, KVClient, type PermittedKeys } from "../../../src/client/kv-client.ts";
import { hasCode, ignoreKVError } from "../../../src/client/kv-error.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { messageOf } from "../../../src/lib/error.ts";
import type { EventLoop } from "./event-loop.ts";
import { guestKeys } from "./permission-checker.ts";
import { type GuestWorld, guestRanges, SimGuest } from "./sim-guest.ts";
import { root, worker } from "./sim-logins.ts";
import { SimProcess } from "./sim-process.ts";

const roleNames = ["red", "blue"];
const accesses = ["read", "write", "readwrite"] as const;

type Step = () => Promise<unknown>;

/** The administrator and the guests of a world. The administrator turns users on, and then changes the guests' rights. */
export class SimUsers {
  /** The number of calls in flight. */
  active = 0;
  /** True once users were turned on. */
  isSetUp = false;
  /** Whether the administrator sometimes turns users off and on again. */
  readonly turnsOff: boolean;
  readonly #loop: EventLoop;
  readonly #prng: Prng;
  readonly #process: SimProcess;
  readonly #client: KVClient;
  readonly #guests: readonly SimGuest[];
  readonly #granted: [role: string, Access, PermittedKeys][] = [];
  /** The next changes. Each is repeated until the servers have decided on it. */
  readonly #steps: Step[] = [];
  #phase: "set-up" | "changes" | "over" = "set-up";
  #number = 0;

  constructor(world: Omit<GuestWorld, "repeat">, loop: EventLoop, guests: number, prng: Prng) {
    this.#loop = loop;
    this.#prng = prng;
    this.turnsOff = prng.chance(1, 3);
    const clock = new SimProcess(world.timeline, { name: root.user });
    this.#process = clock;
    const env = { clock, net: world.net.of(clock, root.user), newName: () => `root/${++this.#number}` };
    this.#client = new KVClient(clientEndsOf(world.addresses, env), { env, timeoutMs: 2000, ...root });
    const visited = { ...world, repeat: this.#repeat };
    this.#guests = Array.from(
      { length: guests },
      (_, at) => new SimGuest(visited, `guest${at + 1}`, prng.fork()),
    );
  }

  /** Begins to add the users and roles. In a cluster with old servers, this goes on until the level has risen. */
  setUp(): void {
    const { users, roles, auth } = this.#client;
    this.#steps.push(
      ...[root, worker].map(
        ({ user, password }) =>
          () =>
            users.add(user, password),
      ),
      ...["all", ...roleNames].map((role) => () => roles.add(role)),
      () => users.grant(root.user, "admin"),
      () => roles.grant("all", "readwrite", { prefix: "" }),
      () => users.grant(worker.user, "all"),
      ...this.#guests.flatMap((guest) => this.#add(guest)),
      ...Array.from({ length: 5 }, () => this.#grant()),
      () => auth.enable(),
    );
    this.#repeat(this.#process, 300, () => this.#administer());
  }

  start(): void {
    this.#phase = "changes";
    for (const guest of this.#guests) guest.start();
    // The watches of guests need events, also while no guest may write.
    this.#repeat(this.#process, 400, () =>
      this.#client.put(this.#prng.pick(guestKeys), `root.${++this.#number}`).catch(ignoreKVError),
    );
  }

  stop(): void {
    this.#phase = "over";
  }

  readonly #repeat: GuestWorld["repeat"] = (process, pauseMsMax, step) => {
    process.after(this.#prng.int(0, pauseMsMax), async () => {
      if (this.#phase === "over") return;
      this.active++;
      await step().catch((error) => this.#loop.fail(messageOf(error)));
      this.active--;
      this.#repeat(process, pauseMsMax, step);
    });
  };

  async #administer(): Promise<void> {
    if (this.#steps.length === 0 && this.#phase === "changes") this.#steps.push(...this.#draw());
    for (; this.#steps.length > 0 && this.#phase !== "over"; this.#steps.shift()) {
      try {
        await this.#steps[0]!();
      } catch (error) {
        // ErrUsers means that the change is there already, or is not needed any more.
        if (!hasCode(error, "ErrUsers")) return ignoreKVError(error);
      }
    }
    this.isSetUp = true;
  }

  #draw(): Step[] {
    const prng = this.#prng;
    const { users, roles, auth } = this.#client;
    const [dice, guest, role] = [prng.int(1, 30), prng.pick(this.#guests), prng.pick(roleNames)];
    if (dice <= 2) guest.password = `password ${++this.#number}`;
    if (dice === 1) return [() => users.setPassword(guest.name, guest.password)];
    if (dice === 2) return [() => users.delete(guest.name), ...this.#add(guest)];
    if (dice === 3) return [() => roles.delete(role), () => roles.add(role)];
    if (dice === 4 && this.turnsOff) return [() => auth.disable(), () => auth.enable()];
    if (dice <= 6) return [() => users.revoke(guest.name, role)];
    if (dice <= 12) return [() => users.grant(guest.name, role)];
    if (this.#granted.length < prng.int(3, 8)) return [this.#grant()];
    const [granted] = this.#granted.splice(prng.int(0, this.#granted.length - 1), 1);
    return [() => roles.revoke(...granted!)];
  }

  #add({ name, password }: SimGuest): Step[] {
    const { users } = this.#client;
    return [() => users.add(name, password), ...roleNames.map((role) => () => users.grant(name, role))];
  }

  #grant(): Step {
    const prng = this.#prng;
    const keys = prng.chance(1, 5) ? prng.pick(guestKeys) : prng.pick(guestRanges);
    const [role, access] = [prng.pick(roleNames), prng.pick(accesses)];
    this.#granted.push([role, access, keys]);
    return () => this.#client.roles.grant(role, access, keys);
  }
}
