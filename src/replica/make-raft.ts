import type { ServerConfig } from "../config/config.ts";
import type { Prng } from "../env/prng.ts";
import { Raft } from "../raft/raft.ts";
import type { RaftOptions } from "../raft/raft-options.ts";
import type { NodeId } from "../raft/types.ts";
import type { Persister } from "../raftlog/persister.ts";
import { windowBytesMax } from "./replica-limits.ts";

/** The maximum size of the entries in one AppendEntries message, in bytes. A larger entry is sent alone. */
const appendBytesMax = 256 * 1024;

/** Creates the Raft core of a node from the settings of its server and from its log. */
export function makeRaft(
  id: NodeId,
  config: ServerConfig,
  log: Persister,
  prng: Prng,
  state: Pick<RaftOptions, "configuration" | "decodeConfiguration" | "applied" | "trace">,
): Raft {
  const { tickMs, heartbeatMs, electionMinMs, electionMaxMs, diskStallMs } = config.timings;
  const ticks = (ms: number) => Math.max(1, Math.round(ms / tickMs));
  const { hardState } = log.readRaftState();
  return new Raft({
    id,
    hardState,
    log,
    chance: prng.fork(),
    heartbeatTicks: ticks(heartbeatMs),
    electionTicksMin: ticks(electionMinMs),
    electionTicksMax: ticks(electionMaxMs),
    diskStallTicks: ticks(diskStallMs),
    appendBytesMax,
    windowBytesMax,
    get uncommittedBytesMax() {
      return config.limits.uncommittedBytes;
    },
    ...state,
  });
}
