import { copyBytes, emptyBytes } from "../../lib/bytes.ts";
import type { BackupsCommand } from "../../wire/commands/backups.ts";
import type { Result } from "../result.ts";
import type { State } from "../state.ts";

export function executeBackups(state: State, { version, record, incarnation }: BackupsCommand): Result {
  const isReplaced = version === state.backups.version;
  if (isReplaced) {
    state.backups = { version: version + 1, record: copyBytes(record) };
    state.incarnation = incarnation ?? state.incarnation;
  }
  return { status: "OK", revision: state.revision, payload: isReplaced ? Uint8Array.of(1) : emptyBytes };
}
