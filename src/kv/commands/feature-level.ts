import type { FeatureLevelCommand } from "../../wire/commands/feature-level.ts";
import {
  checkFeatureLevel,
  type FeatureLevel,
  headsLevel,
  historyLevel,
  splitLevel,
} from "../../wire/feature-level.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";
import { raiseCompactRevision } from "./compact.ts";

/**
 * Raises the cluster's feature level, and never lowers it. Each level turns on new features: for example, `historyLevel`
 * keeps old revisions. If this build does not support the level, throws the error LEVEL, which stops the node.
 */
export function executeFeatureLevel(state: State, { level }: FeatureLevelCommand): Result {
  checkFeatureLevel("the state of the cluster", level, state.supportedLevel);
  if (state.featureLevel < historyLevel && level >= historyLevel) raiseCompactRevision(state, state.revision);
  state.featureLevel = Math.max(state.featureLevel, level);
  allowFilesOf(level, state.store);
  return plainResult("OK", state.revision);
}

/** Lets the store write the forms of files that every build of this level can read. */
export function allowFilesOf(level: FeatureLevel, store: { keepHeads(): void; splitFiles(): void }): void {
  if (level >= headsLevel) store.keepHeads();
  if (level >= splitLevel) store.splitFiles();
}
