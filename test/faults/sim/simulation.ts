import { formatAddress } from "../../../src/address/address.ts";
import type { MemberChange } from "../../../src/client/kv-client.ts";
import { Prng } from "../../../src/env/prng.ts";
import type { Result } from "../../../src/kv/result.ts";
import type { StateMachine } from "../../../src/kv/state-machine.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import type { KvraftError } from "../../../src/lib/error.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import type {
  Configuration,
  Entry,
  EntryId,
  NodeId,
  RaftMessage,
  ReadIndexState,
  Write,
} from "../../../src/raft/types.ts";
import type { Persister } from "../../../src/raftlog/persister.ts";
import type { IndexRead } from "../../../src/service/caller.ts";
import { testLevel } from "../../../src/wire/feature-level.ts";
import {
  describeEntry,
  describeId,
  describeMessage,
  describeState,
  describeWrite,
} from "../../unit/raft/describe.ts";
import type { DatabaseOperation } from "../history/database-operation.ts";
import { LockHistory, lockPrefix } from "../history/lock-workload.ts";
import type { Operation } from "../history/operation.ts";
import { checkDatabaseHistory, checkHistory } from "./check-history.ts";
import type { Coverage } from "./coverage.ts";
import { hasUpgrades } from "./draw-levels.ts";
import { EventLoop } from "./event-loop.ts";
import { FormationChecker } from "./formation-checker.ts";
import type { Effect } from "./incident-effects.ts";
import { addressesOf, Incidents } from "./incidents.ts";
import { checkLastSilence } from "./last-silence.ts";
import { LeaderChangeChecker } from "./leader-change-checker.ts";
import { LeaseHolder, lastTtlMs, timedPrefix } from "./lease-holder.ts";
import { LevelChecker } from "./level-checker.ts";
import { LevelProber } from "./level-prober.ts";
import { LogChecker } from "./log-checker.ts";
import { type Loss, Losses, type LossKind } from "./losses.ts";
import { type Observer, observe } from "./observe.ts";
import { SimOperator } from "./operator.ts";
import { guestPrefix } from "./permission-checker.ts";
import type { IncidentKind, Plan } from "./plan.ts";
import { RaftChecker } from "./raft-checker.ts";
import { RestChecker } from "./rest-checker.ts";
import { restoredBase } from "./restored-founders.ts";
import { Scene, type Script } from "./scene.ts";
import { SimClient } from "./sim-client.ts";
import { countsOf, SimEtcdClient } from "./sim-etcd-client.ts";
import { SimHttpClient } from "./sim-http-client.ts";
import { SimLockHolder } from "./sim-lock-holder.ts";
import { endsWithLogin, root, worker } from "./sim-logins.ts";
import { type Ended, SimMachine } from "./sim-machine.ts";
import { type NetWeather, SimNet } from "./sim-net.ts";
import { SimPatientWriter } from "./sim-patient-writer.ts";
import type { SimProcess } from "./sim-process.ts";
import { programPrefix, SimProgram } from "./sim-program.ts";
import { SimUsers } from "./sim-users.ts";
import { SimWatchers } from "./sim-watchers.ts";
import { type StoreWork, sumOfStoreWork } from "./sim-workers.ts";
import { StateChecker } from "./state-checker.ts";
import { StoreChecker } from "./store-checker.ts";
import { chooseSurvivors, isBearable } from "./survivors.ts";
import { endsSessions } from "./thresholds.ts";
import { changesMembers, TimeChecker } from "./time-checker.ts";
import { Timeline } from "./timeline.ts";
import { Trace } from "./trace.ts";

/** A process that has ended by itself is started again after this time, in ms. */
const restartAfterMs = 300;
/** The longest time for the formation of a cluster without faults, in ms. */
const formationMsMax = 60_000;
/** After the healing, requests must be answered and replicas must be equal within this time, in ms. */
const calmMsMax = 20_000;
/** Where all disks are slow, the time of this many durable writes is added: enough for a few elections. */
const calmWritesMax = 30;
/** An expiry waits for the write in flight, and for its own. A clock command may stand before it. */
const expiryWritesMax = 4;
/** How long the run watches a cluster that has lost too much data to continue, in ms. */
const hopelessMs = 3000;
/** The first phase lasts up to this much longer while the operator works: incidents often leave no quorum for seconds. */
const changeMsMax = 8000;

/**
 * Runs one world from its plan to its end: whole nodes and clients in virtual time. In the first phase, the planned
 * faults happen, and all results must be safe. In the second phase, a majority is healed and the rest stays dead. The
 * cluster must answer again, and its replicas must become equal.
 */
export class Simulation implements Observer {
  readonly plan: Plan;
  readonly timeline = new Timeline();
  readonly trace = new Trace(() => this.timeline.nowMs);
  readonly history: Operation[] = [];
  /** The operations of all programs, in the order in which they ended. */
  readonly databaseHistory: DatabaseOperation[] = [];
  readonly machines: SimMachine[];
  readonly clients: SimClient[];
  readonly #programs: readonly SimProgram[];
  readonly #locks = new LockHistory();
  readonly #lockHolders: readonly SimLockHolder[];
  readonly #holders: readonly LeaseHolder[];
  readonly #etcdClients: readonly SimEtcdClient[];
  readonly #patientWriters: readonly SimPatientWriter[];
  readonly #httpClients: readonly SimHttpClient[];
  readonly #watchers: SimWatchers;
  /** Undefined in a world without users. */
  readonly #users: SimUsers | undefined;
  readonly net: SimNet;
  readonly #weather: NetWeather;
  readonly #raft: RaftChecker;
  readonly #state: StateChecker;
  readonly #logs = new LogChecker();
  readonly #levels = new LevelChecker();
  /** Undefined in a world whose cluster needs all founders. */
  readonly #formation: FormationChecker | undefined;
  #levelRises = 0;
  /** Undefined in a world whose machines all support the same level. */
  readonly #prober: LevelProber | undefined;
  readonly #time: TimeChecker;
  readonly #leaderChanges: LeaderChangeChecker;
  readonly #rests = new RestChecker();
  readonly #stores: StoreChecker;
  readonly #operator: SimOperator;
  /** The state machine of each machine's present process. */
  readonly #stateMachines = new Map<SimMachine, StateMachine>();
  /** The last entry that each of these state machines has applied. */
  readonly #applied = new WeakMap<StateMachine, number>();
  /** The core of each machine's present or last process, and the id of its node. */
  readonly #cores = new Map<SimMachine, Raft>();
  readonly #atLongCommand = new Set<SimMachine | undefined>();
  readonly #ids = new Map<SimMachine, NodeId>();
  readonly #processes = new WeakMap<Raft, SimProcess>();
  /** For each node, the machine that it was on. */
  readonly #names = new Map<NodeId, string>();
  /** The machines that survive in the second phase. Undefined in the first phase. */
  #survivors: SimMachine[] | undefined;
  #incidents: Incidents | undefined;
  #losses: Losses | undefined;
  /** The voters that have set their directories aside. */
  readonly #gaveUp = new Set<NodeId>();
  #toldRemoved = 0;
  #wiped = 0;
  #forgotten = 0;
  #setBack = 0;
  #condemned = 0;
  #hopeless = 0;
  #forwarded = 0;
  #indexesAsked = 0;
  /** Machines with a copy of another machine's directory, and the original machines. */
  readonly #copies = new Map<SimMachine, SimMachine>();
  /** Machines of other clusters. */
  readonly #foreigners: SimMachine[] = [];
  readonly #prng: Prng;
  readonly #loop: EventLoop;

  constructor(plan: Plan) {
    this.plan = plan;
    const prng = new Prng(plan.seed ^ 0x51_3a_91);
    this.#loop = new EventLoop(this.timeline, () => this.#describeNodes());
    this.#weather = { ...plan.weather };
    this.net = new SimNet(this.timeline, prng.fork(), this.#weather);
    const ended: Ended = (machine, failure) => this.#ended(machine, failure);
    this.machines = plan.machines.map((_, place) => new SimMachine(this, place, prng.fork(), ended));
    for (const machine of this.machines) {
      machine.onWiped = () => this.#wipedOut(machine);
      machine.onSetBack = () => this.#wasSetBack(machine);
      machine.onSetAside = () => this.#setAside(machine);
    }
    const addresses = addressesOf(this.machines, plan);
    const { timeline, net, trace, history } = this;
    const { keys, valueBytesMax } = plan;
    const [login, admin] = plan.guests ? [worker, root] : [{}, {}];
    const world = { timeline, net, trace, history, addresses, keys, valueBytesMax, login };
    this.clients = plan.clients.map((client, place) => new SimClient(world, place, client, prng.fork()));
    const { electionMinMs, electionMaxMs, tickMs } = plan.timings;
    const ticks = (ms: number) => Math.max(1, Math.round(ms / tickMs));
    const base = plan.restored === undefined ? undefined : restoredBase;
    this.#state = new StateChecker(base, () => timeline.running?.nowMs ?? timeline.nowMs);
    this.#watchers = new SimWatchers(this, this.#loop, this.#state);
    this.#raft = new RaftChecker(ticks(electionMinMs), (raft) => this.#isAlive(raft), base?.entry);
    this.#stores = new StoreChecker(
      ticks(electionMinMs),
      ticks(electionMaxMs),
      ticks(plan.timings.diskStallMs),
    );
    const { machines } = this;
    if (plan.startsMs) this.#formation = new FormationChecker(machines);
    const haveVotes =
      plan.founders === machines.length &&
      !plan.startsMs &&
      !changesMembers(plan) &&
      plan.losses === undefined;
    this.#time = new TimeChecker(machines, haveVotes, base?.leaseMs ?? 0);
    const isWise = (voters: readonly SimMachine[]) => this.#isWise(voters);
    const idOf = (machine: SimMachine) => this.#idOf(machine);
    const asked = (change: MemberChange) => this.#raft.changes.asked(change);
    const operated = { timeline, net, trace, machines, addresses, idOf, asked, isWise, login: admin };
    this.#operator = new SimOperator({ ...operated, reserves: plan.reservations !== undefined }, prng.fork());
    this.#prng = prng;
    const slownessMs = 3 * (plan.slowWriteMs ?? 0);
    if (hasUpgrades(plan))
      this.#prober = new LevelProber(
        timeline,
        (clock) => endsWithLogin({ clock, net: net.of(clock, "prober") }, addresses, admin),
        prng.fork(),
        slownessMs,
      );
    this.#programs = (plan.programs ?? []).map(
      (program, place) =>
        new SimProgram({ ...world, login: admin }, this.databaseHistory, place, program, prng.fork()),
    );
    const rateMax = Math.max(1, ...plan.machines.map(({ clockRate }) => clockRate));
    this.#leaderChanges = new LeaderChangeChecker(rateMax, base?.leaseMs ?? 0);
    const held = { ...world, checker: this.#state.lifetimes, rateMax, slownessMs };
    this.#holders = Array.from(
      { length: plan.holders ?? 0 },
      (_, place) => new LeaseHolder(held, place, prng.fork()),
    );
    this.#lockHolders = (plan.lockHolders ?? []).map(
      (holder, place) => new SimLockHolder(world, this.#locks, `lock${place + 1}`, holder, prng.fork()),
    );
    const served = {
      ...held,
      machines,
      state: this.#state,
      loop: this.#loop,
      hasLeases: this.#holders.length > 0,
    };
    this.#etcdClients = Array.from(
      { length: plan.etcdClients ?? 0 },
      (_, place) => new SimEtcdClient(served, place, prng.fork()),
    );
    this.#patientWriters = plan.hasPatientWriters
      ? this.machines.map((machine) => new SimPatientWriter(served, machine, prng.fork()))
      : [];
    this.#httpClients = plan.etcdClients ? [new SimHttpClient(served, prng.fork())] : [];
    const visited = { ...world, checker: this.#state.permissions };
    if (plan.guests) this.#users = new SimUsers(visited, this.#loop, plan.guests, prng.fork());
  }

  /** Runs to the end. Throws at the first error. */
  run(script?: Script): void {
    observe(this);
    try {
      this.#startAll();
      if (this.plan.losses !== undefined) this.#askToForm();
      if (!this.plan.isFormationDisturbed)
        this.#loop.until("a cluster is formed and has a leader", formationMsMax, () => this.#isFormed());
      this.#users?.setUp();
      if (this.#hasUsersFirst) this.#loop.until("users are on", formationMsMax, () => this.#users!.isSetUp);
      const incidents = this.#beginFaults();
      this.#incidents = incidents;
      const checkEnd = script?.(new Scene(this, this.#loop, incidents, this.#losses), this.machines);
      this.#loop.runFor(this.plan.faultsMs);
      if (script === undefined) this.#loop.runFor(changeMsMax, () => !this.#operator.isIdle);
      this.#calm(incidents);
      this.#loop.until("every pending request is answered", this.#calmMsMax, () =>
        this.#actors.every(({ active }) => active === 0),
      );
      if (this.#survivors !== undefined) this.#checkLiveness(this.#survivors);
      else this.#loop.runFor(hopelessMs);
      this.#checkHistory();
      checkEnd?.();
    } finally {
      observe(undefined);
    }
  }

  get lossesDone(): readonly LossKind[] {
    return [...(this.#losses?.done ?? [])];
  }

  /** The work of all stores so far. */
  get storeWork(): StoreWork {
    return sumOfStoreWork(this.machines.map(({ storeWork }) => storeWork));
  }

  /** How many incidents of each kind had an effect. */
  get effects(): ReadonlyMap<IncidentKind, Effect> {
    return this.#incidents?.effects ?? new Map();
  }

  get coverage(): Coverage {
    const { delivered: _, ...weather } = this.net.counts;
    const { addressChanges, sharedAddresses, claims, claimedVoters } = this.#raft.changes;
    const counts = { ...this.#raft.coverage, ...this.#operator.counts, ...weather };
    return {
      ...{ ...counts, addressChanges, sharedAddresses, claims, claimedVoters },
      ...this.#state.lifetimes.counts,
      ...this.#watchers.counts,
      ...countsOf(this.#etcdClients),
      ...this.#httpClients[0]?.counts,
      ...this.#state.permissions.counts,
      dropped: this.#logs.dropped,
      hangingLeaders: this.#stores.hangingLeaders,
      wallMoves: this.#time.moves,
      toldRemoved: this.#toldRemoved,
      wiped: this.#wiped,
      restoredAgain: this.machines.reduce((sum, machine) => sum + machine.restoredAgain, 0),
      forgotten: this.#forgotten,
      setBack: this.#setBack,
      condemned: this.#condemned,
      twinsSeen: this.machines.reduce((sum, { twinsSeen }) => sum + twinsSeen, 0),
      forwarded: this.#forwarded,
      indexesAsked: this.#indexesAsked,
      levelRises: this.#levelRises,
      levelRefusals: this.#prober?.refused ?? 0,
      newCommands: this.#levels.newCommands,
      transactions: this.#state.transactions,
      compactions: this.#state.compactions,
      pastReads: this.databaseHistory.filter(({ at, refusal }) => at !== undefined && refusal === undefined)
        .length,
      compactedReads: this.databaseHistory.filter(({ refusal }) => refusal === "ErrCompacted").length,
      ...this.#locks.counts,
      hopeless: this.#hopeless,
    };
  }

  get operator(): SimOperator {
    return this.#operator;
  }

  /** The core of the machine's present or last process. */
  coreOf(machine: SimMachine): Raft {
    return this.#cores.get(machine)!;
  }

  /** The term of the machine's present or last process. */
  termOf(machine: SimMachine): number {
    return this.#cores.get(machine)?.term ?? 0;
  }

  /** The time limit for each step after the healing. */
  get #calmMsMax(): number {
    return calmMsMax + calmWritesMax * (this.plan.slowWriteMs ?? 0);
  }

  get events(): number {
    return this.#loop.events;
  }

  // ---- the two phases ----

  /** The machines start in an event, so that all promises of their start settle in it. */
  #startAll(): void {
    const { restored, founders, startsMs } = this.plan;
    if (startsMs !== undefined) {
      for (const machine of this.machines)
        this.timeline.after(startsMs[machine.place], undefined, () => machine.start());
      return;
    }
    const prepared = restored === undefined ? [] : this.machines.slice(0, founders);
    for (const machine of prepared) if (machine.place !== restored?.forgotten) machine.prepare();
    this.timeline.after(0, undefined, () => {
      for (const machine of this.machines) machine.start();
    });
    if (restored?.forgotten === undefined) return;
    const forgotten = this.machines[restored.forgotten]!;
    this.timeline.after(restored.seenAfterMs, undefined, () => {
      assert(this.#raft.members === undefined, "an empty directory and prepared directories form no cluster");
      this.#forgotten++;
      forgotten.kill();
      forgotten.disk.wipe();
      forgotten.prepare();
      forgotten.start();
    });
  }

  /** Does what `kvraft form` does, and ends early enough that the request no longer counts during the faults. */
  #askToForm(): void {
    const ask = () => {
      if (this.#isFormed()) return;
      for (const { server } of this.machines) server?.allowFormation();
      this.timeline.after(500, undefined, ask);
    };
    this.timeline.after(1, undefined, ask);
    this.#loop.until("all servers are members", formationMsMax, () => this.#repaired() !== undefined);
  }

  /** Returns the machines of the voters, if no directory is lost and no rejoin is under way. */
  #repaired(): SimMachine[] | undefined {
    const { members } = this.#raft;
    if (members === undefined || members.outgoing.length > 0) return undefined;
    // A twin stays a learner for as long as both it and its original run.
    const twins = this.machines.length - this.plan.founders;
    if (members.list.some(({ mayLeave }) => mayLeave) || members.learners.length > twins) return undefined;
    const voters = this.machines.filter((machine) =>
      members.incoming.includes(machine.server?.services.member?.nodeId as NodeId),
    );
    return voters.length === this.plan.founders ? voters : undefined;
  }

  #beginLosses(losses: readonly Loss[]): Losses {
    const { timeline, net, trace } = this;
    const mayLose = (machines: readonly SimMachine[]) =>
      !this.#losses!.isHopeless && this.#mayLose(...machines);
    const idOf = (machine: SimMachine) => this.#idOf(machine);
    const returned = (machine: SimMachine, id: string) => {
      this.#ids.set(machine, id as NodeId);
      this.#raft.returned(id as NodeId);
    };
    const startTwin = (of: SimMachine) => {
      const ended: Ended = (machine, failure) => this.#ended(machine, failure);
      const twin = new SimMachine(this, of.place, this.#prng.fork(), ended, `${of.name}b`);
      twin.onSetAside = () => this.#setAside(twin);
      this.machines.push(twin);
      twin.start();
    };
    const machines = [...this.machines];
    return new Losses({ timeline, net, trace, machines, mayLose, idOf, returned, startTwin }, losses);
  }

  /** Whether some writes exist only in the corrupt stores of a majority: in no log, and on no other machine. */
  get #hasNoSoundCopy(): boolean {
    const statesOf = (isDamaged: boolean) =>
      [...this.#cores]
        .filter(([machine]) => machine.isDamaged === isDamaged)
        .map(([, core]) => core.getState());
    const damaged = statesOf(true);
    return (
      2 * damaged.length > this.plan.founders &&
      statesOf(false).every(({ last }) => damaged.every(({ firstIndex }) => last.index + 1 < firstIndex))
    );
  }

  /** With `rejoin`, all machines run again, and nobody helps them. */
  #awaitRepairs(losses: Losses): void {
    this.timeline.after(0, undefined, () => {
      for (const machine of this.machines) machine.start();
    });
    if (losses.isHopeless) {
      this.#hopeless++;
      return;
    }
    // A corrupt machine gets the time for a whole scrub.
    let scrubbedMs = 0;
    const patientUntilMs = this.timeline.nowMs + 2 * this.#calmMsMax;
    this.#loop.until("all directories are repaired", 3 * this.#calmMsMax, () => {
      if (this.timeline.nowMs > patientUntilMs && this.#hasNoSoundCopy) return true;
      if (this.#repaired() === undefined) scrubbedMs = 0;
      else
        scrubbedMs ||= this.timeline.nowMs + (this.machines.some(({ isDamaged }) => isDamaged) ? 6000 : 500);
      return scrubbedMs > 0 && this.timeline.nowMs >= scrubbedMs;
    });
    this.#survivors = this.#repaired();
    if (this.#survivors === undefined) {
      this.#hopeless++;
      return;
    }
    for (const machine of this.machines) if (!this.#survivors.includes(machine)) machine.kill();
  }

  /** A directory may be set aside only if the other voters hold all that is decided, and can go on without it. */
  #setAside(machine: SimMachine): void {
    const id = this.#idOf(machine);
    const { incoming } = this.#raft.members!;
    if (id !== undefined && incoming.includes(id)) {
      assert(
        isBearable([this.#raft.members!], new Set([...this.#gaveUp, id])),
        `${machine.name} sets its directory aside, and so did a member that is not replaced yet`,
      );
      this.#gaveUp.add(id);
    }
    machine.isDamaged = false;
    this.#wipedOut(machine);
  }

  /** All programs that send requests during the faults. */
  get #actors(): readonly { readonly active: number; start(): void; stop(): void }[] {
    const users = this.#users === undefined ? [] : [this.#users];
    return [
      ...this.clients,
      ...this.#programs,
      ...this.#holders,
      ...this.#lockHolders,
      ...this.#etcdClients,
      ...this.#patientWriters,
      ...this.#httpClients,
      ...users,
    ];
  }

  /** Whether users are on before the clients begin. In other worlds with users, they are turned on during the faults. */
  get #hasUsersFirst(): boolean {
    return this.#users !== undefined && !this.plan.isFormationDisturbed && this.#prober === undefined;
  }

  #isFormed(): boolean {
    return this.machines.some((machine) => machine.isLeader);
  }

  #beginFaults(): Incidents {
    const { timeline, net, trace, machines, clients } = this;
    const operator = this.#operator;
    const mayLose = (machine: SimMachine) => this.#mayLose(machine);
    const isCareless = this.plan.isCareless && !this.plan.isFormationDisturbed;
    const mayDamage = (machine: SimMachine) => isCareless || this.#mayLose(machine);
    const mayMove = () => this.#mayMove();
    const all = { timeline, net, trace, machines, clients, operator };
    const idOf = (machine: SimMachine) => this.#idOf(machine);
    const copying = {
      mayCopy: (machine: SimMachine) => this.#hasJudge(machine) && !this.#wouldCopiesDecide(machine),
      startCopy: (machine: SimMachine, files: ReadonlyMap<string, Bytes>) =>
        this.#startCopy(machine, files, incidents),
      copies: () => this.#copies.size,
      startForeign: (host: string) => this.#startForeign(host),
      foreigners: () => this.#foreigners.length,
    };
    const isElected = (machine: SimMachine) => machine.isUp && this.coreOf(machine)?.isLeader === true;
    const world = { ...all, ...copying, mayLose, mayDamage, mayMove, idOf, isElected };
    const incidents = new Incidents(world, this.plan.incidents);
    if (this.plan.losses !== undefined) this.#losses = this.#beginLosses(this.plan.losses);
    for (const client of this.#actors) client.start();
    this.#watchers.start();
    return incidents;
  }

  /** Heals a majority, and leaves the other machines dead. */
  #calm(incidents: Incidents): void {
    this.trace.add("── faults are over");
    incidents.end();
    this.#losses?.end();
    this.#operator.stop();
    Object.assign(this.#weather, { lossPerMille: 0, duplicatePerMille: 0, delayPerMille: 0 });
    for (const client of this.#actors) client.stop();
    // The operator must finish first. A change that continued while machines are dead for good would be the operator's
    // mistake.
    this.#loop.until("the operator has finished", this.#calmMsMax, () => this.#operator.isIdle);
    this.#loop.until("all processes that were asked to stop have ended", this.#calmMsMax, () =>
      this.machines.every(({ isStopping }) => !isStopping),
    );
    if (this.#losses !== undefined) return this.#awaitRepairs(this.#losses);
    this.#survivors = this.#core();
    if (this.#survivors === undefined) this.#hopeless++;
    // When too much data is lost for good, all machines that can start do so. They need not answer, but they must not
    // give a wrong answer.
    const core = this.#survivors ?? this.machines.filter(({ isSpare, isRemoved }) => !isSpare && !isRemoved);
    const voters = this.#raft.members?.incoming ?? [];
    const [leading] = core.filter((machine) => voters.includes(this.#idOf(machine)!));
    for (const machine of core) {
      if (machine.joinVia === undefined || this.#idOf(machine) !== undefined || leading === undefined)
        continue;
      // The server that the machine asks may be dead, so a person names another one.
      machine.kill();
      machine.joinVia = leading.address;
    }
    if (this.#prober !== undefined) for (const machine of core) this.#upgradeNow(machine);
    for (const machine of this.machines) {
      if (core.includes(machine)) continue;
      machine.isHeldDown = true;
      machine.kill();
    }
    // A copy that lacks nothing would take the place of its original, and would vote without being watched.
    for (const [copy, of] of this.#copies) if (!core.includes(of)) copy.kill();
    this.timeline.after(0, undefined, () => {
      for (const machine of core) machine.start();
    });
  }

  #upgradeNow(machine: SimMachine): void {
    if (machine.level === testLevel) return;
    machine.kill();
    machine.upgrade();
  }

  /**
   * Returns the machines that survive: as few voters as necessary, with intact disks, and all machines without a
   * vote. These are learners, new servers that wait, and removed servers that do not know of their removal.
   */
  #core(): SimMachine[] | undefined {
    const { survivors, isFormationDisturbed, founders } = this.plan;
    // A machine that was emptied before its claim has claimed its member after all, and the leader may be promoting it.
    const hasClaimed = (machine: SimMachine) => this.plan.reservations !== undefined && machine.holdsNode;
    const isSound = (machine: SimMachine) =>
      !machine.isDamaged &&
      !machine.isBroken &&
      (!machine.isWiped || hasClaimed(machine)) &&
      !machine.isSpare;
    const sound = survivors.map((place) => this.machines[place]!).filter(isSound);
    if (this.#raft.members === undefined) return this.machines.slice(0, founders);
    const open = this.#raft.openConfigurations;
    const chosen = chooseSurvivors(sound, open, (machine) => this.#idOf(machine));
    if (chosen === undefined) return undefined;
    const votes = (machine: SimMachine) => {
      const id = this.#idOf(machine);
      return open.some(
        ({ incoming, outgoing }) => id !== undefined && [...incoming, ...outgoing].includes(id),
      );
    };
    // The level rises only when all members are there.
    const allLive = isFormationDisturbed || this.#prober !== undefined;
    return sound.filter((machine) => allLive || chosen.includes(machine) || !votes(machine));
  }

  /** The machines whose data is lost or may be lost. */
  get #lost(): SimMachine[] {
    return this.machines.filter(({ isDamaged, isBroken, isWiped }) => isDamaged || isBroken || isWiped);
  }

  /** Whether a majority would remain that has all data, if these machines lost their data. */
  #mayLose(...machines: SimMachine[]): boolean {
    // An emptied founder and those that never came could be a majority, which forms another cluster.
    const isForming = this.plan.startsMs ? !this.#haveAllFoundersCome : this.plan.isFormationDisturbed;
    if (isForming || this.#raft.members === undefined) return false;
    const lost = [...this.#lost, ...machines]
      .map((each) => this.#idOf(each))
      .filter((id) => id !== undefined);
    return isBearable(this.#raft.openConfigurations, new Set([...lost, ...this.#raft.wipedIds]));
  }

  get #haveAllFoundersCome(): boolean {
    const { members } = this.#raft;
    return (
      members?.reserved.length === 0 &&
      !members.list.some(({ wantsVote }) => wantsVote) &&
      this.machines.every((machine) => (this.#idOf(machine) ?? machine.lostId) !== undefined)
    );
  }

  /** Until the founders are members, they find each other by their list of addresses. */
  #mayMove(): boolean {
    if (this.plan.isFormationDisturbed) return false;
    return this.machines.every(
      (machine) =>
        machine.isSpare ||
        machine.isWiped ||
        machine.joinVia !== undefined ||
        this.#idOf(machine) !== undefined,
    );
  }

  /** Whether a majority of these machines has its data. */
  #isWise(voters: readonly SimMachine[]): boolean {
    const lost = this.#lost;
    return 2 * voters.filter((machine) => lost.includes(machine)).length < voters.length;
  }

  #checkLiveness(core: readonly SimMachine[]): void {
    const names = core.map((machine) => machine.name).join(" ");
    this.#loop.until(`${names} have a leader`, this.#calmMsMax, () =>
      core.some((machine) => machine.isLeader),
    );
    if (this.plan.startsMs)
      this.#loop.until("all founders vote", this.#calmMsMax, () => this.#haveAllFoundersCome);
    const probes = [
      ...this.clients.map((client) => () => this.#probe(client)),
      ...this.#programs.map((program) => () => this.#probeProgram(program)),
      ...this.#lockHolders.map((holder) => () => holder.probe()),
    ];
    // With fewer sessions than clients, concurrent probes can evict each other's sessions without end.
    const hasFewSessions = this.plan.thresholds?.sessions.count !== undefined;
    for (const group of hasFewSessions ? probes.map((probe) => [probe]) : [probes]) {
      const started = group.map((start) => start());
      this.#loop.until("every client can write and read again", this.#calmMsMax, () =>
        started.every((probe) => probe.isDone),
      );
    }
    this.#loop.until(`${names} are equal, or know that they were removed`, this.#calmMsMax, () =>
      this.#isConverged(core),
    );
    this.#checkFeatureLevel(core);
    this.#checkExpiry(core);
    for (const machine of core) {
      // A removed node need not have the latest state, even if it has not learned of its removal.
      if (machine.isSpare || machine.isRemoved || this.#raft.isRemoved(this.#idOf(machine)!)) continue;
      const stateMachine = this.#stateMachines.get(machine);
      assert(stateMachine !== undefined, `${machine.name} has applied something`);
      this.#state.checkReplica(machine.name, stateMachine);
    }
    const members = core.filter((machine) => !machine.isSpare && !this.#raft.isRemoved(this.#idOf(machine)!));
    // A member keeps its log for some time after another member has stopped fetching its state.
    this.#loop.until("logs contain only what is needed", 40_000, () =>
      members.every((machine) =>
        this.#logs.isBounded(this.#cores.get(machine)!, machine.disk.files().keys(), this.plan.limits),
      ),
    );
    this.#checkLastSilence(core);
    this.#watchers.catchUp(calmMsMax);
    const { revision } = this.#state.versions;
    this.#loop.until(`every watch of etcd's clients reaches revision ${revision}`, calmMsMax, () =>
      this.#etcdClients.every(({ watcher }) => watcher.hasReached(revision)),
    );
  }

  /** In a sound and idle cluster, a lease and a key are gone within a second after their time. */
  #checkExpiry(core: readonly SimMachine[]): void {
    if (this.#holders.length === 0) return;
    // A TTL follows the wall clocks, and the leader compares its time with them only once a second.
    if (this.plan.incidents.some(({ kind }) => kind === "clock-jump")) this.#loop.runFor(2_000);
    const names = this.#holders[0]!.leaveBehind();
    this.#loop.until("a lease is granted", this.#calmMsMax, () => names.length > 0);
    this.#loop.until(
      "a lease and a key expire",
      lastTtlMs + 1000 + expiryWritesMax * (this.plan.slowWriteMs ?? 0),
      () => !names.some((name) => this.#state.lifetimes.has(name)),
    );
    this.#loop.until("all are equal after the expiry", this.#calmMsMax, () => this.#isConverged(core));
  }

  /** All machines support the next level by now. If no member is lost, the level rises without help. */
  #checkFeatureLevel(core: readonly SimMachine[]): void {
    const prober = this.#prober;
    const { incoming = [], learners = [] } = this.#raft.members ?? {};
    const live = core.map((machine) => this.#idOf(machine));
    if (prober === undefined || ![...incoming, ...learners].every((id) => live.includes(id))) return;
    this.#loop.until("the level rises after the last upgrade", this.#calmMsMax, () => {
      const levels = core.map((machine) => this.#stateMachines.get(machine)?.featureLevel);
      return this.#levels.level === testLevel && levels.includes(testLevel);
    });
    const { done } = prober;
    this.#loop.until("a new command is carried out", this.#calmMsMax, () => prober.done > done);
    this.#loop.until("all are equal again", this.#calmMsMax, () => this.#isConverged(core));
  }

  #checkLastSilence(core: readonly SimMachine[]): void {
    const { net, clients, plan } = this;
    if (plan.lastSilence === undefined) return;
    // The silence does not affect the copies, and a copy that lacks nothing would take the place of its original.
    for (const copy of this.#copies.keys()) copy.kill();
    this.trace.add("── all is well, and the network falls silent");
    const world = {
      ...{ net, core, clients, loop: this.#loop, electionMaxMs: plan.timings.electionMaxMs },
      hasUsers: plan.guests !== undefined,
      isRecovered: () => this.#isConverged(core),
      probe: (client: SimClient) => this.#probe(client, 0),
    };
    checkLastSilence(world, plan.lastSilence);
  }

  /** Writes a new key and reads `reads` other keys. Each operation is repeated until it succeeds. */
  #probe(client: SimClient, reads = 40): { isDone: boolean } {
    const probe = { isDone: false };
    const run = async () => {
      const own = `own/${client.name}`;
      await client.insist(() => ({ operation: "put", key: own, value: client.newValue() }));
      const written = [...this.#state.keys].filter(
        (key) =>
          ![programPrefix, timedPrefix, lockPrefix, guestPrefix].some((prefix) => key.startsWith(prefix)),
      );
      for (const key of [own, ...written].slice(0, reads))
        await client.insist(() => ({ operation: "get", key, value: undefined }));
      probe.isDone = true;
    };
    this.timeline.after(0, undefined, () => void run());
    return probe;
  }

  /** Lets a program make calls until some of them succeed. */
  #probeProgram(program: SimProgram): { isDone: boolean } {
    const probe = { isDone: false };
    const run = async () => {
      for (let left = 5; left > 0;) {
        const { outcome } = await program.run();
        if (outcome === "ok") left--;
      }
      probe.isDone = true;
    };
    this.timeline.after(0, undefined, () => void run());
    return probe;
  }

  /**
   * Whether the cluster has settled: all living members are equal, all waiting servers have joined, no change is in
   * progress, and all removed nodes know of their removal.
   */
  #isConverged(core: readonly SimMachine[]): boolean {
    const leader = core.find((machine) => machine.isLeader);
    if (leader === undefined) return false;
    const raft = this.#cores.get(leader)!;
    if (!raft.isSettled || raft.configuration.outgoing.length > 0) return false;
    const { last } = raft.getState();
    const { incoming, learners } = raft.configuration;
    return core.every((machine) => {
      if (machine.isSpare) return true;
      const id = this.#idOf(machine);
      if (id === undefined) return false;
      if (this.#raft.isRemoved(id)) return machine.isRemoved || !this.#canBeTold(machine, incoming);
      const state = machine.isUp ? this.#cores.get(machine)!.getState() : undefined;
      const isMember = incoming.includes(id) || learners.includes(id);
      return (
        isMember &&
        state?.applied === last.index &&
        this.#applied.get(this.#stateMachines.get(machine)!) === last.index &&
        state.last.index === last.index &&
        state.last.term === last.term
      );
    });
  }

  /**
   * A removed node asks the members that it knows. It cannot learn of its removal when all of them have left, too, or have
   * moved to addresses that its configuration does not list. A founder lists only the founders until it moves.
   */
  #canBeTold(machine: SimMachine, voters: readonly NodeId[]): boolean {
    const { incoming, outgoing } = this.#cores.get(machine)!.configuration;
    const known = this.machines.filter(
      (other) => other.isUp && [...incoming, ...outgoing].includes(this.#idOf(other)!),
    );
    const isFound = (other: SimMachine) =>
      other.moves === 0 || machine.joinVia !== undefined || other.place < this.plan.founders;
    return known.some((other) => voters.includes(this.#idOf(other)!) && isFound(other));
  }

  #checkHistory(): void {
    // While users are off, a client is anonymous on a node that does not know its user. Its later login ends its session.
    const keepUsers = this.#users === undefined || (this.#hasUsersFirst && !this.#users.turnsOff);
    const steadyClients = keepUsers ? this.clients : [];
    // A session with the real limits lives longer than any run, whatever the wall clocks do. And no session has a date before
    // the first possible one.
    for (const { name, endedSessions } of endsSessions(this.plan.thresholds) ? [] : steadyClients)
      assert(endedSessions === 0, `the servers have forgotten ${endedSessions} sessions of ${name}`);
    for (const { name, denial } of steadyClients)
      assert(
        denial === undefined,
        `a user whose rights never change is never refused: ${name} got ${denial}`,
      );
    const { problem } = this.#locks;
    if (problem !== undefined) assert(false, problem);
    checkHistory(this.history, (value) => this.#state.entryOf(value));
    checkDatabaseHistory(this.databaseHistory, this.#state);
  }

  // ---- time ----

  #describeNodes(): string {
    const nodes = this.machines.map((machine) => {
      const id = this.#idOf(machine);
      const raft = machine.isUp && id !== undefined ? this.#raft.coreOf(id) : undefined;
      return `${machine.name}: ${raft === undefined ? "down" : describeState(raft.getState())}`;
    });
    return nodes.join("; ");
  }

  // ---- processes ----

  /** A process has ended, by itself or because it was asked to end. */
  #ended(machine: SimMachine, failure: KvraftError | undefined): void {
    if (failure?.code === "IDENTITY" && failure.message.includes("was removed from the cluster"))
      return this.#endedAsRemoved(machine, failure);
    this.timeline.after(restartAfterMs, undefined, () => machine.start());
    if (failure === undefined) return;
    const { code } = failure;
    if (
      this.#losses === undefined &&
      machine.isDamaged &&
      (code === "CORRUPTION" || code === "FORMAT" || code === "IDENTITY")
    ) {
      machine.isBroken = true;
      if (failure.message.includes("reverted")) this.#condemned++;
      return;
    }
    // A server that is too old is not let in. A member must never become too old.
    if (code === "LEVEL" && machine.startedLevel < testLevel && this.#idOf(machine) === undefined) return;
    const isExcused =
      (machine.mayFail && (code === "IO_ERROR" || code === "NO_SPACE")) ||
      (machine.isWiped && code === "IDENTITY");
    if (!isExcused) this.#loop.fail(`${machine.name} has ended by itself: ${code} ${failure.message}`);
  }

  /**
   * The machine starts once more from its disk, and learns again that it was removed. Then it gets an empty disk, and
   * may be used again.
   */
  #endedAsRemoved(machine: SimMachine, failure: KvraftError): void {
    const id = this.#idOf(machine);
    if (id === undefined && machine.joinVia !== undefined) {
      // The node was added and removed again before it learned that it was a member. No member knows its id any more.
      machine.wipe();
      machine.isSpare = true;
      return;
    }
    if (id === undefined || !this.#raft.isRemoved(id)) {
      this.#loop.fail(`${machine.name} was not removed, but ends: ${failure.message}`);
      return;
    }
    this.#toldRemoved++;
    const isFirst = !machine.isRemoved;
    machine.isRemoved = true;
    if (this.#survivors !== undefined) return;
    this.timeline.after(restartAfterMs * (isFirst ? 1 : 3), undefined, () => {
      if (this.#survivors !== undefined || machine.isUp || !machine.isRemoved) return;
      if (isFirst) return machine.start();
      machine.wipe();
      machine.isSpare = true;
    });
  }

  /**
   * Whether the node can decide nothing alone, by any list of members in its directory. Then another member can recognise
   * its copy.
   */
  #hasJudge(machine: SimMachine): boolean {
    const { configuration } = this.#cores.get(machine)!;
    return this.plan.founders > 1 && configuration.incoming.length > 1;
  }

  /**
   * Whether the copies would be a majority together with a copy of `machine`. They would then form a cluster of their own.
   */
  #wouldCopiesDecide(machine: SimMachine): boolean {
    const originals = new Set([...this.#copies.values(), machine]);
    return 2 * originals.size > this.#cores.get(machine)!.configuration.incoming.length;
  }

  #startCopy(of: SimMachine, files: ReadonlyMap<string, Bytes>, incidents: Incidents): void {
    const hasOnlyCopies = this.plan.incidents.every(({ kind }) => kind === "copy-beside") && !this.#prober;
    const ended: Ended = (copy, failure) => {
      const isOriginalHeard = hasOnlyCopies && !incidents.hasCutOneLink && this.#survivors === undefined;
      // The copy was quarantined. This is right when its original is away. Until then, the members let the copy wait.
      if (failure?.code === "IDENTITY" && failure.message.includes("reverted") && !isOriginalHeard) return;
      this.#loop.fail(`${copy.name} has ended by itself: ${failure?.code} ${failure?.message}`);
    };
    const copy = new SimMachine(this, of.place, this.#prng.fork(), ended, `x${this.#copies.size + 1}`);
    this.#copies.set(copy, of);
    copy.becomeCopy(of, files);
    copy.start();
  }

  #startForeign(host: string): () => void {
    const ended: Ended = (machine, failure) =>
      this.#loop.fail(`${machine.name} has ended: ${failure?.message}`);
    const name = `y${this.#foreigners.length + 1}`;
    const foreigner = new SimMachine(this, 0, this.#prng.fork(), ended, name);
    this.#foreigners.push(foreigner);
    foreigner.becomeForeign(host);
    foreigner.start();
    return () => foreigner.kill();
  }

  #wasSetBack(machine: SimMachine): void {
    this.#setBack++;
    const id = this.#idOf(machine);
    if (id !== undefined) this.#raft.setBack(id);
  }

  #wipedOut(machine: SimMachine): void {
    const id = this.#idOf(machine);
    this.#wiped++;
    if (id !== undefined) this.#raft.wiped(id);
    machine.lostId = id ?? machine.lostId;
    this.#ids.delete(machine);
    this.#cores.delete(machine);
  }

  #idOf(machine: SimMachine): NodeId | undefined {
    return this.#ids.get(machine);
  }

  // ---- observing ----

  isAside(): boolean {
    const { running } = this.timeline;
    if (running === undefined) return false;
    for (const { process } of this.#foreigners) if (process === running) return true;
    if (this.plan.hasListsOfOne && this.#running()?.isForeign) return true;
    if (this.#copies.size === 0) return false;
    for (const { process } of this.#copies.keys()) if (process === running) return true;
    return false;
  }

  endOfLongCommand(index: number): number | undefined {
    const { longCommandMs, longCommandEvery = 40 } = this.plan;
    const isFirstPhase = this.#incidents !== undefined && this.#survivors === undefined;
    if (longCommandMs === undefined || index % longCommandEvery !== 0 || !isFirstPhase) return undefined;
    return this.timeline.nowMs + longCommandMs;
  }

  worksUntil(untilMs: number): boolean {
    this.#atLongCommand.add(this.#running());
    this.timeline.running?.spend(2);
    return this.timeline.nowMs < untilMs;
  }

  /** The former core of the machine is over. */
  born(raft: Raft): void {
    const machine = this.#running();
    if (machine === undefined) return;
    const { id } = raft.getState();
    this.#cores.set(machine, raft);
    this.#processes.set(raft, machine.process!);
    this.#ids.set(machine, id);
    this.#names.set(id, machine.name);
    this.#formation?.born(machine);
    this.#raft.born(raft);
    if (!this.#raft.isRemoved(id)) this.#levels.isMember(machine.name, machine.level);
  }

  ticked(raft: Raft): void {
    const machine = this.#running();
    // While a long command gets its turns, the entries behind it wait for that command, and not for the store.
    const hasWorked = this.#atLongCommand.delete(machine);
    if (machine !== undefined)
      this.#stores.ticked(raft, !hasWorked && machine.weather.storeHeldUntilMs > this.timeline.nowMs);
    this.#raft.ticked(raft);
    this.#rests.ticked(raft);
  }

  rested(raft: Raft): void {
    this.#rests.rested(raft);
  }

  heard(raft: Raft, message: RaftMessage): void {
    this.#raft.heard(raft, message);
    this.#leaderChanges.heard(message, this.timeline.nowMs);
  }

  writeEnded(raft: Raft): void {
    this.#raft.writeEnded(raft);
  }

  stepped(raft: Raft): void {
    this.#stores.stepped(raft);
    this.#raft.stepped(raft);
  }

  proposed(raft: Raft, command: Bytes): void {
    this.#time.proposed(raft, command, this.#processes.get(raft)!.nowMs);
  }

  sent(raft: Raft, messages: readonly RaftMessage[]): void {
    for (const message of messages) this.trace.add(() => this.#named(describeMessage(message)));
    this.#raft.sent(raft, messages);
    this.#leaderChanges.sent(messages);
  }

  writeBegan(raft: Raft, write: Write): void {
    this.trace.add(() => `${this.#nameOfRunning()} ${describeWrite(write)}`);
    this.#raft.writeBegan(raft, write);
    this.#levels.written(write.entries);
    if (this.#holders.length > 0)
      this.#state.lifetimes.written(write.entries, (id) => this.#raft.isDecided(id));
  }

  readAsked(raft: Raft, context: number): void {
    this.#raft.readAsked(raft, context);
  }

  readsConfirmed(raft: Raft, reads: readonly ReadIndexState[]): void {
    this.#raft.readsConfirmed(raft, reads);
  }

  committed(raft: Raft, entries: readonly Entry[]): void {
    this.trace.add(() => `${this.#nameOfRunning()} applies ${entries.map(describeEntry).join(", ")}`);
    this.#raft.committed(raft, entries);
    this.#leaderChanges.committed(entries, this.timeline.nowMs);
    if (this.#levels.committed(entries)) this.#checkMembers(raft);
  }

  /** The level has risen. */
  #checkMembers({ configuration }: Raft): void {
    this.#levelRises++;
    const { incoming, outgoing, learners } = configuration;
    for (const machine of this.machines)
      if ([...incoming, ...outgoing, ...learners].includes(this.#idOf(machine)!)) {
        this.#levels.isMember(machine.name, machine.level);
        this.#levels.hasWaited(machine.name, this.timeline.nowMs - machine.upgradedAtMs);
      }
  }

  #noteState(machine: StateMachine, index: number): SimMachine | undefined {
    const owner = this.#running();
    if (owner !== undefined) this.#stateMachines.set(owner, machine);
    this.#applied.set(machine, index);
    return owner;
  }

  applied(machine: StateMachine, index: number, data: Bytes, before: number, result: Result): void {
    this.#noteState(machine, index);
    this.#state.applied(machine, index, data, before, result);
    this.#state.lifetimes.reached(index);
    this.#time.applied(index, data, this.timeline.nowMs);
  }

  forwarded(isAgain: boolean): void {
    assert(!isAgain, "a request is passed on at most once");
    this.#forwarded++;
  }

  indexAsked(): void {
    this.#indexesAsked++;
  }

  /**
   * Checks the index for a follower's reads. It must cover every entry that any node knew to be committed when the
   * leader was asked.
   */
  indexWanted(read: IndexRead): void {
    const wanted = this.#raft.decidedIndex;
    const { index } = read;
    read.index = (found) => {
      assert(found >= wanted, `a leader names entry ${found} for reads, but ${wanted} was committed before`);
      index.call(read, found);
    };
  }

  /**
   * Checks that a core is not told that its leader has ended while that leader still leads. A reset connection does not
   * prove the end of a process.
   */
  toldGone(raft: Raft, id: NodeId): void {
    const machine = this.machines.find((each) => this.#idOf(each) === id);
    const core = machine === undefined ? undefined : this.#cores.get(machine);
    if (
      core === undefined ||
      !this.#isAlive(core) ||
      raft.leader !== id ||
      !core.isLeader ||
      core.term !== raft.term
    )
      return;
    // A process that is stopping has closed its listener.
    if (this.net.listening(formatAddress(machine!.address)) === undefined) return;
    assert(
      false,
      `${this.#named(raft.getState().id)} is told that its leader ${machine!.name} has ended, but it still leads`,
    );
  }

  forgot(raft: Raft, id: NodeId): void {
    this.#raft.forgot(raft, id);
  }

  restored(raft: Raft, snapshot: EntryId, configuration: Configuration): void {
    this.trace.add(() => `${this.#nameOfRunning()} has the state after entry ${describeId(snapshot)}`);
    this.#raft.restored(raft, snapshot, configuration);
  }

  lackedSpace(text: string): void {
    assert(
      this.plan.volumeBytes === undefined,
      `no request is refused for space on an ample volume: ${text}`,
    );
  }

  installBegan(): void {
    const machine = this.#running();
    machine?.whenInstallBegins?.();
    if (machine !== undefined) machine.whenInstallBegins = undefined;
  }

  tookUp(machine: StateMachine, index: number): void {
    const owner = this.#noteState(machine, index);
    this.#state.tookUp(owner?.name ?? "-", machine, index);
  }

  passed(machine: StateMachine, index: number): void {
    this.#noteState(machine, index);
    this.#state.passed(machine, index);
  }

  compacted(log: Persister, upTo: number, firstIndexBefore: number): void {
    const owner = this.#running();
    const core = owner === undefined ? undefined : this.#cores.get(owner);
    if (log.firstIndex > firstIndexBefore)
      this.trace.add(() => `${this.#nameOfRunning()} drops its log up to entry ${log.firstIndex - 1}`);
    if (core !== undefined) this.#logs.compacted(core, log, upTo, firstIndexBefore);
  }

  #isAlive(raft: Raft): boolean {
    if (this.#processes.get(raft)?.isAlive !== true) return false;
    // With `rejoin`, a process outlives its node.
    return (
      this.plan.losses === undefined ||
      this.machines.some((machine) => machine.holdsNode && this.#cores.get(machine) === raft)
    );
  }

  #running(): SimMachine | undefined {
    const { running } = this.timeline;
    return running === undefined ? undefined : this.machines.find((machine) => machine.process === running);
  }

  #nameOfRunning(): string {
    return this.timeline.running?.name ?? "-";
  }

  /** Replaces node ids, which are random, by the names of the machines. */
  #named(line: string): string {
    let named = line;
    for (const [id, name] of this.#names) named = named.replaceAll(id, name);
    return named;
  }
}
