import { defaultLimits } from "../../../src/config/defaults.ts";
import { Prng } from "../../../src/env/prng.ts";
import { withFieldFaults, withFlawedLinks } from "./draw-field-faults.ts";
import { drawIncident, drawOrder } from "./draw-incident.ts";
import { withLateFounders } from "./draw-late-founders.ts";
import { withUpgrades } from "./draw-levels.ts";
import { withLockHolders } from "./draw-lock-holders.ts";
import { withLosses } from "./draw-losses.ts";
import { drawExtras, withExtras, withReservations } from "./draw-members.ts";
import { withPrograms } from "./draw-programs.ts";
import { drawSlowDisks } from "./draw-slow-disks.ts";
import type { LossKind } from "./losses.ts";
import type { ClientPlan, Incident, IncidentKind, MachinePlan, Plan, Weather } from "./plan.ts";
import { drawThresholds } from "./thresholds.ts";
import { withUncommittedTerms } from "./uncommitted-terms.ts";

export interface DrawOptions {
  /** A cluster of 3 to 5 machines with 200 client operations, so that measurements can be compared. */
  readonly isStandard?: boolean;
  /** Only these kinds of incident, and many of them. This is for a search for one fault. */
  readonly kinds?: readonly IncidentKind[] | undefined;
  /** Without changes of the members and without log compaction. */
  readonly isStatic?: boolean;
  /** Whether programs work on many keys at once. Default: in some worlds. */
  readonly hasPrograms?: boolean | undefined;
  /** Whether clients use leases and times to live. Default: in some of the worlds that are drawn without any option. */
  readonly hasLeases?: boolean | undefined;
  /** Whether programs watch keys. Default: in half of the worlds that are drawn without options. */
  readonly hasWatchers?: boolean | undefined;
  /** Whether programs compete for a lock. Default: in some worlds, if no other option is given. */
  readonly hasLocks?: boolean | undefined;
  /** Whether users are on. Default: in some worlds, if no other option is given; with SECURE=1 in nearly all of these. */
  readonly hasUsers?: boolean | undefined;
  /** Whether all disks are slow all the time. Default: in some worlds, if no other option is given. */
  readonly hasSlowDisks?: boolean | undefined;
  /** Whether reads of tables may have to wait for the disk. Default: in some worlds, if no other option is given. */
  readonly hasColdReads?: boolean | undefined;
  /** Whether members are reserved before they join. Default: in some worlds, if no other option is given. */
  readonly hasReservations?: boolean | undefined;
  /** Whether some commands take long. Default: in a third of the worlds with leases, if no other option is given. */
  readonly hasLongCommands?: boolean | undefined;
  /** Whether clients use the etcd port. Default: in a sixth of the worlds, if no other option is given. */
  readonly hasEtcdClients?: boolean | undefined;
  /** Whether a forced cluster follows. Default: in an eighth of the runs, if no other option is given. */
  readonly hasForce?: boolean | undefined;
  /** Whether a machine with etcd's layout follows. Default: in another eighth. */
  readonly hasLayout?: boolean | undefined;
  /** Whether a cluster on small disks follows. Default: in another eighth. */
  readonly hasSpace?: boolean | undefined;
  /** Whether the machines have small volumes with ample space. Default: in a quarter of the worlds whose disks never fill. */
  readonly hasVolumes?: boolean | undefined;
  /** Whether a majority may form the cluster. Default: in some worlds, if no other option is given. */
  readonly hasLateFounders?: boolean | undefined;
  /** A world with `rejoin`, and these kinds of loss or "any". Default: some worlds, if no other option is given. */
  readonly losses?: readonly LossKind[] | "any" | undefined;
}

const incidentKinds: readonly IncidentKind[] = [
  "kill",
  "stop",
  "power-cut",
  "power-cut-at",
  "crash-twice",
  "blackout",
  "pause",
  "partition",
  "isolate",
  "broken-link",
  "clog",
  "slow-network",
  "echo",
  "reset",
  "client-cut",
  "disk-hang",
  "disk-slow",
  "disk-full",
  "disk-fails",
  "bit-rot",
  "clock-jump",
];

/**
 * Draws the world of a seed. Each run has only some kinds of fault (swarm testing). With all kinds at once, no run gets
 * far enough to fail in an interesting way.
 */
export function drawPlan(seed: number, options: DrawOptions = {}): Plan {
  const { hasForce = Object.keys(options).length === 0 && seed > 1000 && seed % 8 === 0 } = options;
  const { hasLayout = Object.keys(options).length === 0 && seed > 1000 && seed % 8 === 4 } = options;
  const { hasSpace = Object.keys(options).length === 0 && seed > 1000 && seed % 8 === 2 } = options;
  const plan = drawFirstWorld(seed, options);
  const { hasLongCommands = Object.keys(options).length === 0 && seed > 1000 && seed % 3 === 0 } = options;
  const long = hasLongCommands && plan.holders !== undefined && { longCommandMs: 200 + (seed % 7) * 200 };
  const { hasEtcdClients = Object.keys(options).length === 0 && seed > 1000 && seed % 5 === 0 } = options;
  // They have no login, and could not tell another cluster from their own.
  const mayUseEtcd = !plan.guests && !plan.incidents.some(({ kind }) => kind === "foreign");
  const etcd = hasEtcdClients && mayUseEtcd && { etcdClients: 1 + (seed % 2) };
  const following = {
    ...(hasForce && { hasForce }),
    ...(hasLayout && { hasLayout }),
    ...(hasSpace && { hasSpace }),
  };
  const { hasVolumes = Object.keys(options).length === 0 && seed > 1000 && seed % 4 === 1 } = options;
  const volumes = hasVolumes &&
    !plan.incidents.some(({ kind }) => kind === "disk-full") && { volumeBytes: 2 ** 30 };
  const whole = { ...plan, ...long, ...etcd, ...volumes, ...following };
  if (Object.keys(options).length > 0 || seed <= 1000) return whole;
  const prng = new Prng(seed ^ flawStream);
  const isFlawed = prng.chance(1, 4) && plan.losses === undefined;
  return {
    ...(isFlawed ? withFlawedLinks(whole, prng) : whole),
    thresholds: drawThresholds(prng, plan),
  };
}

function drawFirstWorld(seed: number, options: DrawOptions): Plan {
  const termPrng = new Prng(seed ^ termStream);
  const isFree = Object.keys(options).length === 0 && seed > 1000;
  if (options.kinds?.includes("uncommitted-terms") ?? (isFree && termPrng.chance(1, 16)))
    return withUncommittedTerms(drawColdReads(seed, { isStandard: true }), termPrng);
  const lossPrng = new Prng(seed ^ lossStream);
  // The first seeds keep their worlds, because many tests count what happens in them.
  const isDrawn = Object.keys(options).length === 0 && seed > 1000 && lossPrng.chance(1, 6);
  const { losses = isDrawn ? "any" : undefined } = options;
  if (losses !== undefined) {
    const hasWatchers = lossPrng.chance(1, 3);
    const standard = drawColdReads(seed, {
      isStandard: true,
      hasWatchers,
      hasColdReads: lossPrng.chance(1, 4),
    });
    return withLosses(standard, lossPrng, losses === "any" ? undefined : losses);
  }
  const latePrng = new Prng(seed ^ lateStream);
  if (options.hasLateFounders ?? (Object.keys(options).length === 0 && seed > 1000 && latePrng.chance(1, 8)))
    return withLateFounders(drawColdReads(seed, { isStandard: true }), latePrng);
  const { hasReservations = Object.keys(options).length === 0 && seed > 1000 && lossPrng.chance(1, 2) } =
    options;
  const drawn = drawColdReads(seed, options);
  const plan = hasReservations ? withReservations(drawn, lossPrng) : drawn;
  const prng = new Prng(seed ^ slowStream);
  const hasSlowDisks = options.hasSlowDisks ?? (Object.keys(options).length === 0 && prng.chance(1, 12));
  return hasSlowDisks ? drawSlowDisks(plan, prng) : plan;
}

function drawColdReads(seed: number, options: DrawOptions): Plan {
  const plan = drawPrograms(seed, options);
  const prng = new Prng(seed ^ coldStream);
  if (!(options.hasColdReads ?? (Object.keys(options).length === 0 && prng.chance(1, 4)))) return plan;
  return { ...plan, machines: plan.machines.map((machine) => ({ ...machine, coldReadMs: prng.int(1, 5) })) };
}

function drawPrograms(seed: number, options: DrawOptions): Plan {
  const plan = drawGuests(seed, options);
  const prng = new Prng(seed ^ programStream);
  const isLater = options.isStandard || options.isStatic || options.kinds;
  const hasPrograms = options.hasPrograms ?? (!isLater && prng.chance(1, 4));
  // A program could begin with the other cluster, and would belong to it then.
  const hasForeigners = plan.incidents.some(({ kind }) => kind === "foreign");
  return hasPrograms && !hasForeigners ? withPrograms(plan, prng) : plan;
}

function drawGuests(seed: number, options: DrawOptions): Plan {
  const plan = drawWatchers(seed, options);
  const prng = new Prng(seed ^ guestStream);
  const isDrawn = prng.chance(1, 6) || process.env["SECURE"] === "1";
  const hasUsers = options.hasUsers ?? (Object.keys(options).length === 0 && isDrawn);
  const hasForeigners = plan.incidents.some(({ kind }) => kind === "foreign");
  return hasUsers && !hasForeigners ? { ...plan, guests: prng.int(1, 2) } : plan;
}

function drawHolders(seed: number, options: DrawOptions): Plan {
  const plan = drawLevels(seed, options);
  const prng = new Prng(seed ^ holderStream);
  const hasLeases = options.hasLeases ?? (Object.keys(options).length === 0 && prng.chance(1, 3));
  const hasForeigners = plan.incidents.some(({ kind }) => kind === "foreign");
  if (hasForeigners) return plan;
  const leased = hasLeases ? { ...plan, holders: prng.int(1, 3) } : plan;
  const hasLocks = options.hasLocks ?? (Object.keys(options).length === 0 && prng.chance(1, 6));
  return hasLocks ? withLockHolders(leased, prng) : leased;
}

function drawWatchers(seed: number, options: DrawOptions): Plan {
  const plan = drawHolders(seed, options);
  const prng = new Prng(seed ^ watcherStream);
  const hasWatchers = options.hasWatchers ?? (Object.keys(options).length === 0 && prng.chance(1, 2));
  return hasWatchers ? { ...plan, watchers: prng.int(1, 4) } : plan;
}

function drawLevels(seed: number, options: DrawOptions): Plan {
  const plan = drawWorld(seed, options);
  const prng = new Prng(seed ^ levelStream);
  const isLater = options.isStandard || options.isStatic;
  const isMixed = options.kinds?.includes("upgrade") ?? (!isLater && prng.chance(1, 5));
  // A copy of an old machine is never upgraded, and would be refused. And an upgrade takes a member away, which may be the
  // only one that remembers what a set-back directory has forgotten.
  const hasCopies = plan.incidents.some(({ kind }) => kind === "copy-beside" || kind === "set-back");
  return isMixed && !hasCopies ? withUpgrades(plan, prng) : plan;
}

function drawWorld(seed: number, options: DrawOptions): Plan {
  const prng = new Prng(seed);
  const founders = options.isStandard === true ? prng.int(3, 5) : drawNodeCount(prng.fork());
  const isStatic = options.isStatic === true || options.isStandard === true;
  const extras = isStatic ? undefined : drawExtras(new Prng(seed ^ membersStream), founders, options.kinds);
  const nodes = founders + (extras?.spares ?? 0);
  const faultsMs = prng.int(6, 14) * 1000;
  const isFormationDisturbed = prng.chance(1, 8);
  const machines = drawMachines(prng.fork(), nodes);
  const clients = drawClients(prng.fork(), faultsMs);
  const shape = prng.fork();
  const plan: Plan = {
    seed,
    machines,
    founders,
    ...(options.isStandard !== true && new Prng(seed ^ peerPortStream).chance(1, 3) && { peerPort: 6001 }),
    clients,
    keys: shape.pick([1, 2, 4, 8, 16]),
    valueBytesMax: shape.pick([16, 16, 64, 600, 4000]),
    timings: drawTimings(shape),
    limits: {
      memtableBytes: shape.pick([300, 600, 2000, 1 << 20]),
      segmentBytes: shape.pick([4096, 8192, 32_768, 131_072]),
      uncommittedBytes: shape.pick([2000, 1 << 20]),
      logTailEntries: defaultLimits.logTailEntries,
      logTailBytes: defaultLimits.logTailBytes,
      agreementEntries: 0,
    },
    weather: drawWeather(prng.fork()),
    isFormationDisturbed,
    restored: undefined,
    isCareless: false,
    lastSilence: undefined,
    incidents: drawIncidents(prng.fork(), nodes, clients.length, faultsMs, options.kinds),
    faultsMs,
    survivors: drawOrder(prng.fork(), nodes),
  };
  const aimed = aimAtStore(plan, new Prng(seed ^ laterStream));
  const hasCopies = options.kinds?.some((kind) => kind === "set-back" || kind === "copy-beside") === true;
  if (extras === undefined) return hasCopies ? calmly(aimed) : aimed;
  const isFounded = options.kinds?.includes("wipe") ?? true;
  const founded = isFounded ? foundFromBackup(aimed, new Prng(seed ^ backupStream)) : aimed;
  const extended = withExtras(founded, extras);
  if (hasCopies) return calmly(extended);
  if (options.kinds !== undefined) return extended;
  const field = hangStores(
    withFieldFaults(extended, new Prng(seed ^ fieldStream)),
    new Prng(seed ^ hangStream),
  );
  const copied = copyDirectories(
    setBackDirectories(field, new Prng(seed ^ setBackStream)),
    new Prng(seed ^ copyStream),
  );
  return narrowClients(addForeigners(copied, new Prng(seed ^ foreignStream)), new Prng(seed ^ narrowStream));
}

/** In some worlds, clients can reach only one machine for some time. This machine passes their requests on. */
function narrowClients(plan: Plan, prng: Prng): Plan {
  if (!prng.chance(1, 3)) return plan;
  const drawn = Array.from({ length: prng.int(1, 4) }, (): Incident => {
    const atMs = prng.int(0, plan.faultsMs - 500);
    return { atMs, ...drawIncident(prng, "client-narrow", plan.machines.length, plan.clients.length) };
  });
  return { ...plan, incidents: [...plan.incidents, ...drawn].sort((a, b) => a.atMs - b.atMs) };
}

/**
 * In some worlds, another cluster listens at addresses that clients know. A new server would join that cluster, so
 * these worlds have no new servers.
 */
function addForeigners(plan: Plan, prng: Prng): Plan {
  if (!prng.chance(1, 12) || plan.isFormationDisturbed) return plan;
  const drawn = Array.from({ length: prng.int(1, 4) }, (): Incident => {
    const atMs = prng.int(500, plan.faultsMs - 500);
    return { atMs, ...drawIncident(prng, "foreign", plan.machines.length, plan.clients.length) };
  });
  const kept = plan.incidents.filter(({ kind }) => !besideNoForeigner.has(kind));
  return { ...plan, incidents: [...kept, ...drawn].sort((a, b) => a.atMs - b.atMs) };
}

const besideNoForeigner = new Set<IncidentKind>([
  "join",
  "remove",
  "replace",
  "replace-all",
  "wipe",
  "reuse",
  "mistake",
]);

/** In some worlds, copies of directories are started beside the originals, which run all the time. */
function copyDirectories(plan: Plan, prng: Prng): Plan {
  if (!prng.chance(1, 16) || plan.isFormationDisturbed) return plan;
  const drawn = Array.from({ length: prng.int(1, 3) }, (): Incident => {
    const atMs = prng.int(0, plan.faultsMs - 1000);
    return { atMs, ...drawIncident(prng, "copy-beside", plan.machines.length, plan.clients.length) };
  });
  const kept = plan.incidents.filter(({ kind }) => besideCopy.has(kind));
  return calmly({ ...plan, incidents: [...kept, ...drawn].sort((a, b) => a.atMs - b.atMs) });
}

/**
 * None of these incidents breaks a connection between members. Otherwise a copy that lacks nothing would take the place
 * of its original.
 */
const besideCopy = new Set<IncidentKind>(["transfer", "client-cut", "clock-jump"]);

/**
 * In some worlds, directories are copied, and the copies replace the directories later. The members that remember what the copy
 * has forgotten must be present then. So no node is away or silent for long in such a world.
 */
function setBackDirectories(plan: Plan, prng: Prng): Plan {
  if (!prng.chance(1, 12) || plan.isFormationDisturbed) return plan;
  const drawn = Array.from({ length: prng.int(1, 3) }, (): Incident => {
    const atMs = prng.int(0, plan.faultsMs - 1000);
    return { atMs, ...drawIncident(prng, "set-back", plan.machines.length, plan.clients.length) };
  });
  const kept = plan.incidents.filter(({ kind }) => besideSetBack.has(kind));
  return calmly({ ...plan, incidents: [...kept, ...drawn].sort((a, b) => a.atMs - b.atMs) });
}

const besideSetBack = new Set<IncidentKind>(["reset", "transfer", "clock-jump", "client-cut", "set-back"]);

function calmly(plan: Plan): Plan {
  return {
    ...plan,
    weather: { ...plan.weather, lossPerMille: 0, delayPerMille: 0 },
    isFormationDisturbed: false,
  };
}

/** Later additions have a random stream of their own, so that most worlds of older seeds stay the same. */
function aimAtStore(plan: Plan, prng: Prng): Plan {
  const keys = prng.chance(1, 4) ? manyKeys : plan.keys;
  if (prng.chance(1, 2)) return { ...plan, keys };
  const incidents = plan.incidents.map((incident) =>
    "text" in incident ? { ...incident, text: prng.pick(storeMoments) } : incident,
  );
  return { ...plan, keys, incidents };
}

/**
 * In some worlds, the directories of the founders were prepared from a backup. In some of these, one founder was forgotten,
 * or a member that lost its disk is restored from the same backup again.
 */
function foundFromBackup(plan: Plan, prng: Prng): Plan {
  if (!prng.chance(1, 5)) return plan;
  const forgotten = prng.chance(1, 3) ? prng.int(0, plan.founders - 1) : undefined;
  const wipes = Array.from({ length: prng.int(0, 2) }, (): Incident => {
    const atMs = prng.int(0, plan.faultsMs);
    return { atMs, ...drawIncident(prng, "wipe", plan.founders, plan.clients.length) };
  });
  return {
    ...plan,
    incidents: [...plan.incidents, ...wipes].sort((a, b) => a.atMs - b.atMs),
    restored: { forgotten: plan.founders > 1 ? forgotten : undefined, seenAfterMs: prng.int(500, 3000) },
  };
}

/** In some worlds, stores hang for longer than a node with such a store may lead. */
function hangStores(plan: Plan, prng: Prng): Plan {
  if (!prng.chance(1, 4)) return plan;
  const { faultsMs, machines } = plan;
  const hangs = Array.from({ length: prng.int(2, 5) }, (): Incident => {
    const atMs = prng.int(0, faultsMs - 2000);
    return { atMs, ...drawIncident(prng, "store-hang", machines.length, plan.clients.length) };
  });
  const incidents = [...plan.incidents, ...hangs].sort((a, b) => a.atMs - b.atMs);
  // A store whose memory does not fill up holds nothing up. So the values must not be too small.
  const valueBytesMax = Math.max(plan.valueBytesMax, 64);
  return { ...plan, incidents, valueBytesMax, limits: { ...plan.limits, memtableBytes: 300 } };
}

function drawNodeCount(prng: Prng): number {
  return prng.pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]);
}

function drawMachines(prng: Prng, count: number): MachinePlan[] {
  const isSkewed = prng.chance(1, 3);
  const isSlow = prng.chance(1, 4);
  return Array.from({ length: count }, () => ({
    clockRate: isSkewed ? prng.int(90, 110) / 100 : 1,
    skewMs: isSkewed ? prng.int(-5000, 5000) : 0,
    writeMsMin: 1,
    writeMsMax: isSlow && prng.chance(1, 2) ? prng.int(10, 120) : prng.int(1, 4),
    syncMsMax: isSlow ? 8 : 2,
  }));
}

function drawClients(prng: Prng, faultsMs: number): ClientPlan[] {
  const count = prng.int(2, 6);
  const operations = Math.ceil(200 / count);
  const isWriting = prng.chance(1, 4);
  return Array.from({ length: count }, () => {
    const depth = prng.pick([1, 1, 1, 2, 4]);
    return {
      operations,
      timeoutMs: prng.pick([400, 2000, 5000]),
      thinkMsMax: Math.round((1.7 * faultsMs * depth) / operations),
      depth,
      getPerMille: isWriting ? 150 : 450,
      deletePerMille: prng.pick([0, 50, 200]),
    };
  });
}

function drawTimings(prng: Prng): Plan["timings"] {
  const tickMs = prng.pick([10, 10, 20, 25]);
  return {
    tickMs,
    heartbeatMs: 50,
    electionMinMs: 300,
    electionMaxMs: 600,
    diskStallMs: prng.pick([1500, 5000]),
  };
}

function drawWeather(prng: Prng): Weather {
  const sometimes = (perMille: number) => (prng.chance(1, 3) ? prng.int(1, perMille) : 0);
  const latencyMsMin = prng.pick([0.1, 0.1, 1, 5]);
  return {
    latencyMsMin,
    latencyMsMax: latencyMsMin * prng.pick([1.5, 3, 8]),
    lossPerMille: sometimes(120),
    duplicatePerMille: sometimes(120),
    delayPerMille: sometimes(120),
    delayMsMax: prng.pick([20, 200, 1500]),
    isChopped: prng.chance(1, 4),
  };
}

/** These kinds are less frequent than the others, because otherwise each run would have too many of them. */
const rareKinds = new Set<IncidentKind>(["disk-full", "disk-fails", "blackout"]);

function drawIncidents(
  prng: Prng,
  nodes: number,
  clients: number,
  faultsMs: number,
  wanted: readonly IncidentKind[] | undefined,
): Incident[] {
  const drawn = incidentKinds.filter((kind) => prng.chance(rareKinds.has(kind) ? 1 : 2, 5));
  const kinds = wanted ?? drawn;
  if (kinds.length === 0) return [];
  const count = prng.int(wanted === undefined ? 3 : 16, 24);
  const incidents: Incident[] = [];
  for (let made = 0; made < count; made++) {
    const atMs = prng.int(0, faultsMs);
    incidents.push({ atMs, ...drawIncident(prng, prng.pick(kinds), nodes, clients) });
  }
  return incidents.sort((a, b) => a.atMs - b.atMs);
}

/** Disk operations at the boundaries between the steps of the store's worker. */
const storeMoments = [
  "create data/store/0",
  "write data/store/0",
  "sync data/store/0",
  "sync-directory data/store",
  "rename data/store/MANIFEST",
  "remove data/store/0",
];

/** There are more keys than writes per key. So the store has runs that are merged above its oldest run. */
const manyKeys = 64;
const laterStream = 0x57_1a;
const hangStream = 0x4a_46;
const coldStream = 0xc0_1d;
const setBackStream = 0x5e_7b;
const copyStream = 0xc0_91;
const foreignStream = 0xf0_1e;
const narrowStream = 0x4a_11;
const membersStream = 0x3e_3b;
const fieldStream = 0x51_11;
const backupStream = 0xba_c4;
const peerPortStream = 0x9e_e7;
const levelStream = 0x1e_7e;
const holderStream = 0x1e_a5_e5;
const watcherStream = 0x3a_7c_4e;
const slowStream = 0x51_0d;
const guestStream = 0x6e_57;
const programStream = 0x90_6a;
const lossStream = 0x10_55_e5;
const flawStream = 0xf1_a3;
const lateStream = 0x1a_7e;
const termStream = 0x7e_a3;
