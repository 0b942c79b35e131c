import { assert } from "../../../src/lib/assert.ts";
import type { Entry, Index } from "../../../src/raft/types.ts";
import { decodeCommand, levelOf, levelOfType } from "../../../src/wire/command.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";

/** The setting `upgrade.finalizeAfter` of all machines. */
export const finalizeAfterMs = 1_000;
/** The clocks of the machines drift, so they may measure the wait in this part of the time. */
const fastClockPart = 0.9;

/**
 * Checks the level of the cluster. No log holds a command of a higher level before the command that raises the level is
 * committed. No server that is too old is a member afterwards. The rise to the next release's level waits after the last upgrade.
 */
export class LevelChecker {
  /** The highest committed level. */
  level = 1;
  /** Committed commands of the level after the last release. */
  newCommands = 0;
  /** For each level, the index of the first committed command that has raised the cluster to it. */
  readonly #risenAt: Index[] = [];
  #lastIndex = 0;

  /** A node is about to write these entries into its log. */
  written(entries: readonly Entry[]): void {
    for (const { kind, index, data } of entries) {
      const level = kind === "command" ? levelOfType(data) : 1;
      assert(
        level === 1 || index > (this.#risenAt[level] ?? Number.POSITIVE_INFINITY),
        `entry ${index} needs level ${level}, which was not committed before it`,
      );
    }
  }

  /** A node has got these committed entries. Returns whether they raise the level for the first time. */
  committed(entries: readonly Entry[]): boolean {
    const before = this.level;
    for (const { kind, index, data } of entries) {
      if (kind !== "command" || index <= this.#lastIndex) continue;
      this.#lastIndex = index;
      const command = decodeCommand(data);
      if (levelOf(command) > supportedLevel) this.newCommands++;
      if (command.type !== "level" || command.level <= this.level) continue;
      while (this.level < command.level) this.#risenAt[++this.level] = index;
    }
    return this.level > before;
  }

  /** The level has just risen, and this member was upgraded so long ago. */
  hasWaited(name: string, sinceUpgradeMs: number): void {
    const isFounding = this.#risenAt[this.level] === this.#risenAt[supportedLevel];
    if (this.level <= supportedLevel || isFounding) return;
    assert(
      sinceUpgradeMs >= fastClockPart * finalizeAfterMs,
      `the upgrade was finalized ${Math.round(sinceUpgradeMs)} ms after ${name} was upgraded`,
    );
  }

  /** A server that supports levels up to this one is a member, or takes itself for one. */
  isMember(name: string, level: number): void {
    assert(
      level >= this.level,
      `${name} supports level ${level}, and is part of a cluster with level ${this.level}`,
    );
  }
}
