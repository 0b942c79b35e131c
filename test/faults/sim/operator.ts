import { type Address, formatAddress } from "../../../src/address/address.ts";
import { ServiceError } from "../../../src/api/service-error.ts";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import type { LoginOptions } from "../../../src/client/client-options.ts";
import type { MemberStatus } from "../../../src/client/cluster/member-list.ts";
import { KVClient, KVError, type MemberChange } from "../../../src/client/kv-client.ts";
import { Prng } from "../../../src/env/prng.ts";
import { messageOf } from "../../../src/lib/error.ts";
import { newId } from "../../../src/replica/datadir/ids.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { clusterLogin } from "../../../src/wire/users/login.ts";
import { wrongCommand } from "./mistakes.ts";
import type { IncidentKind, Mistake } from "./plan.ts";
import type { SimMachine } from "./sim-machine.ts";
import type { SimNet } from "./sim-net.ts";
import { SimProcess } from "./sim-process.ts";
import type { Timeline } from "./timeline.ts";
import type { Trace } from "./trace.ts";

export interface OperatorWorld {
  readonly timeline: Timeline;
  readonly net: SimNet;
  readonly trace: Trace;
  readonly machines: readonly SimMachine[];
  /** Whether `join` reserves the member first. */
  readonly reserves: boolean;
  /** Empty in a world without users. */
  readonly login: LoginOptions;
  /** All addresses at which servers may be. */
  readonly addresses: readonly Address[];
  /** The id of the node to which a machine's directory belongs. Undefined until the node is a member. */
  idOf(machine: SimMachine): string | undefined;
  /** Called before a change is requested. */
  asked(change: MemberChange): void;
  /** Whether these machines may be the voters. A majority of them must have its data. */
  isWise(voters: readonly SimMachine[]): boolean;
}

/** How often commands had an effect, or were refused. */
export interface OperatorCounts {
  /** How many wrong commands were refused, and how many were given. */
  refusedMistakes: number;
  mistakes: number;
  /** How many times a learner could not become a voter because it had not caught up. */
  behind: number;
  /** How many commands were repeated after they had succeeded. */
  repeated: number;
  /** How many nodes were replaced by a node at the same address. */
  succeeded: number;
}

/** The operator gives a new server up when it has not caught up after this time, in ms. */
const patienceMs = 20_000;
const lookEveryMs = 50;

function isTransient(error: unknown): boolean {
  if (!(error instanceof KVError)) return false;
  return (
    ["not-done", "unknown"].includes(error.outcome) ||
    error.code === "ErrBehind" ||
    error.message.includes("after the change")
  );
}

/**
 * A person who runs the cluster with the client library. The operator lets machines join, makes them voters, removes
 * machines, and transfers the leadership.
 */
export class SimOperator {
  readonly #world: OperatorWorld;
  readonly #process: SimProcess;
  readonly #client: KVClient;
  readonly #clientOf: (servers: readonly Address[]) => KVClient;
  readonly #prng: Prng;
  /** How many changes of each kind were made. */
  readonly #done = new Map<IncidentKind, number>();
  readonly counts: OperatorCounts = { refusedMistakes: 0, mistakes: 0, behind: 0, repeated: 0, succeeded: 0 };
  #isOver = false;
  #active = 0;
  /** The last command that succeeded. */
  #lastDone: MemberChange | undefined;

  constructor(world: OperatorWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    const { timeline, net, addresses } = world;
    this.#process = new SimProcess(timeline, { name: "operator" });
    const names = prng.fork();
    const env = {
      clock: this.#process,
      net: net.of(this.#process, "operator"),
      newName: () => `operator/${names.u32().toString(36)}`,
    };
    this.#clientOf = (servers) =>
      new KVClient(clientEndsOf(servers, env), { env, timeoutMs: 2000, ...world.login });
    this.#client = this.#clientOf(addresses);
  }

  /** Whether no command is in progress. */
  get isIdle(): boolean {
    return this.#active === 0;
  }

  /** How many changes of this kind were made. */
  done(kind: IncidentKind): number {
    return kind === "mistake" ? this.counts.mistakes : (this.#done.get(kind) ?? 0);
  }

  /** Begins no new commands. */
  stop(): void {
    this.#isOver = true;
  }

  join(isPromoted: boolean): void {
    if (this.#world.reserves) return this.#do("reserve and join", () => this.#reserveAndJoin(isPromoted));
    this.#do("join", async () => {
      const [joined] = await this.#letIn(1);
      if (joined === undefined) return;
      this.#note("join");
      if (isPromoted) await this.#change({ promote: [joined.nodeId] });
    });
  }

  remove(machine: SimMachine): void {
    this.#do(`remove ${machine.name}`, async () => {
      const member = await this.#memberAt(machine);
      if (member !== undefined) await this.#insist(() => this.#change({ remove: [member.nodeId] }, "remove"));
    });
  }

  /** Replaces a machine by the new machine `by`, or by any new machine. */
  replace(machine: SimMachine, by?: SimMachine): void {
    const id = this.#world.idOf(machine);
    this.#do(`replace ${machine.name}`, async () => {
      const [joined] = await this.#letIn(1, by);
      const change = joined && (await this.#replacement(id, joined.nodeId));
      if (change === undefined) return;
      await this.#insist(() => this.#change(change, by === undefined ? "replace" : "reuse"));
      if (by !== undefined) this.counts.succeeded++;
    });
  }

  replaceAll(): void {
    this.#do("replace all", async () => {
      const { members } = await this.#insist(() => this.#client.members());
      const before = members.filter(({ role }) => role === "voter");
      const joined = await this.#letIn(before.length);
      if (joined.length === 0) return;
      const replace = joined.map(({ nodeId }, at) => ({ old: before[at]!.nodeId, new: nodeId }));
      const remove = before.slice(joined.length).map(({ nodeId }) => nodeId);
      await this.#insist(() => this.#change({ replace, remove }, "replace-all"));
    });
  }

  transfer(to: SimMachine | undefined): void {
    this.#do(`transfer to ${to?.name ?? "any"}`, async () => {
      const member = to === undefined ? undefined : await this.#memberAt(to);
      await this.#client.transferLeadership(member?.nodeId);
      this.#note("transfer");
    });
  }

  /** The machine joins as a new node, beside the node that was on it. Then the new node replaces the old one. */
  readmit(machine: SimMachine): void {
    const lostId = machine.lostId ?? this.#world.idOf(machine);
    this.#do(`readmit ${machine.name}`, async () => {
      machine.wipe();
      machine.isWiped = false;
      machine.lostId = undefined;
      this.#start(machine);
      const [joined] = await this.#caughtUp([machine]);
      const change = joined && (await this.#replacement(lostId, joined.nodeId));
      if (change === undefined) return;
      await this.#change(change);
      this.counts.succeeded++;
    });
  }

  /** Gives a command with this mistake to a random server. */
  mistake(what: Mistake, draw: number): void {
    const prng = new Prng(draw);
    this.#do(`mistake: ${what}`, async () => {
      if (what === "promote too early") return this.#promoteTooEarly();
      const list = await this.#client.members();
      if (what === "repeat") return this.#repeat();
      const command = wrongCommand(what, list, prng);
      if (command === undefined || this.#isOver) return;
      this.counts.mistakes++;
      const client = this.#clientOf([prng.pick(this.#world.machines).address]);
      try {
        if ("transferTo" in command) await client.transferLeadership(command.transferTo);
        else {
          this.#world.asked({ ...command, remove: [] });
          await client.changeMembers(command);
        }
      } catch (error) {
        if (error instanceof KVError && error.code === "ErrMembers") this.counts.refusedMistakes++;
        throw error;
      } finally {
        await client.close();
      }
    });
  }

  /** Adds a member as etcd's tools do. Its machine may lose power during the claim, or its disk after it. */
  async #reserveAndJoin(isVoter: boolean): Promise<void> {
    const machine = this.#world.machines.find(({ isSpare }) => isSpare);
    const nodeId = machine && (await this.#reserve(machine, isVoter));
    if (machine === undefined || nodeId === undefined || !machine.isSpare || this.#isOver) return;
    this.#start(machine);
    if (this.#prng.chance(1, 3))
      machine.disk.stopAt("rename data/identity", 0, () => {
        machine.cutPower("torn", true);
        this.#process.after(lookEveryMs, () => machine.start());
      });
    const [joined] = await this.#caughtUp([machine]);
    if (joined === undefined) return;
    this.#note("join");
    if (isVoter || joined.nodeId !== nodeId || this.#isOver) return;
    if (this.#prng.chance(1, 2)) return this.#change({ promote: [nodeId] });
    this.readmit(machine);
  }

  /** Asks any member, as its etcd port would. That member may die, so only the list tells the outcome. */
  async #reserve({ peerUrl }: SimMachine, isVoter: boolean): Promise<string | undefined> {
    const members = this.#world.machines.filter(({ holdsNode, isForeign }) => holdsNode && !isForeign);
    if (members.length === 0) return undefined;
    const { server, process } = this.#prng.pick(members);
    const nodeId = newId({ random32: () => this.#prng.u32() });
    const peer = { kind: isVoter ? "add-voter" : "add-learner", nodeId, peerUrls: [peerUrl] } as const;
    if (isVoter) this.#world.asked({ promote: [nodeId] });
    const requester = { source: ownSource, login: clusterLogin, timeoutMs: 2000, isGone: false };
    this.#world.timeline.after(0, process, () => {
      server!.services.member?.membership.change(requester, { peer }).catch((error: unknown) => {
        if (!(error instanceof ServiceError)) throw error;
      });
    });
    const untilMs = this.#process.monotonicMs() + requester.timeoutMs;
    for (; !this.#isOver && this.#process.monotonicMs() < untilMs; await this.#rest(lookEveryMs)) {
      const { reserved = [] } = await this.#client.members();
      if (reserved.some((member) => member.nodeId === nodeId)) return nodeId;
    }
    return undefined;
  }

  /** Requests again and again that a server which has just joined becomes a voter. */
  async #promoteTooEarly(): Promise<void> {
    const machine = this.#world.machines.find(({ isSpare }) => isSpare);
    if (machine === undefined) return;
    this.counts.mistakes++;
    const known = new Set((await this.#client.members()).members.map(({ nodeId }) => nodeId));
    this.#start(machine);
    const untilMs = this.#process.monotonicMs() + patienceMs;
    const at = formatAddress(machine.address);
    for (; !this.#isOver && this.#process.monotonicMs() < untilMs; await this.#rest(5)) {
      const { members } = await this.#client.members();
      const learner = members.find(({ nodeId, address }) => address === at && !known.has(nodeId));
      if (learner === undefined) continue;
      try {
        return await this.#change({ promote: [learner.nodeId] });
      } catch (error) {
        if (!(error instanceof KVError) || error.code !== "ErrBehind") throw error;
        this.counts.behind++;
      }
    }
  }

  /** Gives the last successful command again. Few worlds have had one by then, so it makes a change first if necessary. */
  async #repeat(): Promise<void> {
    if (this.#lastDone === undefined) await this.#promoteTooEarly();
    if (this.#lastDone === undefined || this.#isOver) return;
    this.counts.mistakes++;
    await this.#client.changeMembers(this.#lastDone);
    this.counts.repeated++;
  }

  #do(what: string, run: () => Promise<void>): void {
    const { timeline, trace } = this.#world;
    trace.add(`operator: ${what}`);
    this.#active++;
    const tell = (error: unknown) => {
      this.#active--;
      if (!(error instanceof KVError)) throw error;
      trace.add(`operator: ${what} has failed: ${messageOf(error)}`);
    };
    const done = () => {
      this.#active--;
      trace.add(`operator: ${what} is done`);
    };
    timeline.after(0, this.#process, () => void run().then(done, tell));
  }

  /** Starts at most `count` new machines, and resolves with those that have caught up. */
  async #letIn(count: number, wanted?: SimMachine): Promise<MemberStatus[]> {
    const all = this.#world.machines.filter(({ isSpare }) => isSpare);
    const spares = all.filter((machine) => wanted === undefined || machine === wanted).slice(0, count);
    for (const machine of spares) this.#start(machine);
    return this.#caughtUp(spares);
  }

  #start(machine: SimMachine): void {
    const up = this.#world.machines.filter((other) => other.isUp && other !== machine);
    machine.joinVia = (up.length === 0 ? this.#world.machines[0]! : this.#prng.pick(up)).address;
    machine.isSpare = false;
    machine.isRemoved = false;
    machine.start();
  }

  async #caughtUp(machines: readonly SimMachine[]): Promise<MemberStatus[]> {
    const untilMs = this.#process.monotonicMs() + patienceMs;
    const isThere = ({ match, behind }: MemberStatus) => match !== undefined && behind === undefined;
    while (!this.#isOver && this.#process.monotonicMs() < untilMs) {
      const found: MemberStatus[] = [];
      for (const machine of machines)
        found.push(...[await this.#memberAt(machine)].filter((each) => each !== undefined));
      if (found.length === machines.length && found.every(isThere)) return found;
      await this.#rest(lookEveryMs);
    }
    return [];
  }

  /** Repeats a call that a fault has hindered, for as long as the faults last. A repeated change has no second effect. */
  async #insist<T>(call: () => Promise<T>): Promise<T> {
    for (; ; await this.#rest(lookEveryMs))
      try {
        return await call();
      } catch (error) {
        if (this.#isOver || !isTransient(error)) throw error;
        this.#world.trace.add(`operator: tries again after: ${messageOf(error)}`);
      }
  }

  async #memberAt(machine: SimMachine): Promise<MemberStatus | undefined> {
    const { members } = await this.#insist(() => this.#client.members());
    return members.find(({ nodeId }) => nodeId === this.#world.idOf(machine));
  }

  /**
   * Returns the change that puts a learner in the place of `old`. `old` may be a learner itself, or no longer a member.
   */
  async #replacement(old: string | undefined, next: string): Promise<MemberChange | undefined> {
    const { members } = await this.#insist(() => this.#client.members());
    const role = members.find(({ nodeId }) => nodeId === old)?.role;
    if (old === undefined || role === undefined) return { promote: [next] };
    if (role === "learner") return { promote: [next], remove: [old] };
    return { replace: [{ old, new: next }] };
  }

  /** Makes a change, and counts it for this kind of incident. */
  async #change(change: MemberChange, kind?: IncidentKind): Promise<void> {
    if (this.#isOver) return;
    const { promote = [], remove = [], replace = [] } = change;
    const { members } = await this.#insist(() => this.#client.members());
    const gone = [...remove, ...replace.map(({ old }) => old)];
    const voters = members.filter(({ role }) => role !== "learner").map(({ nodeId }) => nodeId);
    const after = [...voters, ...promote, ...replace.map((pair) => pair.new)].filter(
      (id) => !gone.includes(id),
    );
    const machines = this.#world.machines.filter((machine) =>
      after.includes(this.#world.idOf(machine) ?? ""),
    );
    if (!this.#world.isWise(machines)) return;
    this.#world.asked(change);
    await this.#client.changeMembers(change);
    // Two incidents may ask for the same change, and both succeed.
    if (kind !== undefined && !Bun.deepEquals(change, this.#lastDone)) this.#note(kind);
    this.#lastDone = change;
  }

  #note(kind: IncidentKind): void {
    this.#done.set(kind, this.done(kind) + 1);
  }

  #rest(ms: number): Promise<void> {
    return new Promise((resolve) => this.#process.after(ms, resolve));
  }
}
