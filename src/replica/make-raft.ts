import { earlyElectionOf } from "../config/defaults.ts";
import type { Prng } from "../env/prng.ts";
import { isVoter } from "../raft/quorum.ts";
import { Raft } from "../raft/raft.ts";
import { tagLevel } from "../wire/feature-level.ts";
import { decodeLogMembers } from "./datadir/data-directory.ts";
import type { LeadershipJob } from "./leadership/leadership-job.ts";
import type { StorageParts, UsedParts } from "./member-parts.ts";
import { storedMembers } from "./members/known-members.ts";
import { windowBytesMax } from "./replica-limits.ts";

/** The maximum size of the entries in one AppendEntries message, in bytes. A larger entry is sent alone. */
const appendBytesMax = 256 * 1024;

/** Creates the Raft core of a node from the settings of its server and from its log. */
export function makeRaft(
  replica: StorageParts,
  prng: Prng,
  late: () => UsedParts<"raft" | "driver" | "members"> & {
    readonly leadership: Pick<LeadershipJob, "fitnessOf">;
  },
): Raft {
  const { config, identity, persister: log, machine, store } = replica;
  const { tickMs, heartbeatMs, electionMinMs, electionMaxMs, diskStallMs } = config.timings;
  const ticks = (ms: number) => Math.max(1, Math.round(ms / tickMs));
  const { hardState } = log.readRaftState();
  const early = earlyElectionOf(config);
  return new Raft({
    id: identity.nodeId,
    hardState,
    log,
    chance: prng.fork(),
    heartbeatTicks: ticks(heartbeatMs),
    electionTicksMin: ticks(electionMinMs),
    electionTicksMax: ticks(electionMaxMs),
    earlyElection: early && {
      // Below this level, each needless election would fail requests.
      isAllowed: () => machine.featureLevel >= tagLevel,
      timeoutTicks: ticks(early.timeoutMs),
      staggerTicks: ticks(early.staggerMs),
      lateTicks: ticks(early.lateMs),
      waryTicks: ticks(early.waryMs),
    },
    diskStallTicks: ticks(diskStallMs),
    appendBytesMax,
    windowBytesMax,
    get uncommittedBytesMax() {
      return config.limits.uncommittedBytes;
    },
    configuration: storedMembers(machine, config.dataDir),
    decodeConfiguration: (data) => decodeLogMembers(data, config.dataDir),
    applied: store.applied.index,
    fitnessOf: (id) => late().leadership.fitnessOf(id),
    trace: (line, role, term) => {
      const { raft, driver, members } = late();
      if (role === "candidate") driver.meter.elections++;
      // Warn if a leader gives way although it is still a voter and has seen no newer term. That happens only after a
      // fault: it has lost its quorum, or has stalled.
      const isFault = raft.isLeader && term === raft.term && isVoter(raft.configuration, identity.nodeId);
      replica.log(isFault ? "warn" : members.isAlone ? "debug" : "info", line);
    },
  });
}
