import { type ErrorCode, KvraftError } from "../../lib/error.ts";

/** An error with one of the codes that abstract-level defines. */
export class LevelError extends Error {
  readonly code: string;

  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    if (code === "LEVEL_ABORTED") this.name = "AbortError";
  }
}

const levelCodes: Partial<Record<ErrorCode, string>> = {
  CORRUPTION: "LEVEL_CORRUPTION",
  IO_ERROR: "LEVEL_IO_ERROR",
  NO_SPACE: "LEVEL_IO_ERROR",
  LOCKED: "LEVEL_LOCKED",
  CLOSED: "LEVEL_DATABASE_NOT_OPEN",
};

/**
 * Rethrows a KvraftError as a `LevelError` with the matching `LEVEL_*` code. Any other error, or one without a matching
 * code, is rethrown unchanged.
 */
export function throwLevelError(error: unknown): never {
  if (!(error instanceof KvraftError)) throw error;
  const code = levelCodes[error.code];
  throw code === undefined ? error : new LevelError(code, error.message, { cause: error });
}
