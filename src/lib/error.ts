import type { Advice, Dialect } from "./advice.ts";
import { recognizeCopies } from "./copies.ts";
import { withoutPasswords } from "./text.ts";

/**
 * All kinds of failures that the environment can cause. Programs may rely on the codes. The messages are for people
 * and may change.
 *
 * - `CONFIG`           the configuration cannot be used
 * - `USAGE`            the command line cannot be understood
 * - `CORRUPTION`       the bytes on disk are not the bytes that were written
 * - `FORMAT`           the file has a format version that this build cannot read
 * - `LEVEL`            the cluster, the data directory or the backup uses features that only a newer build supports
 * - `IDENTITY`         the data directory belongs to another node or cluster, or has lost a part of its content
 * - `LOCKED`           another process uses the data directory, or its file system has no locks
 * - `IO_ERROR`         an operation of the disk or the network failed
 * - `NO_SPACE`         the disk is full
 * - `NO_ADDRESS`       this machine does not have the address to listen on, or cannot resolve its name
 * - `INVALID_ARGUMENT` an argument is out of range
 * - `NOT_FOUND`        something does not exist, but must exist
 * - `EXISTS`           something exists, but must not exist
 * - `COMPACTED`        the requested old state is no longer stored
 * - `CLOSED`           the object was closed before
 * - `PROTOCOL`         a peer or client sent bytes that are not a valid frame
 */
export type ErrorCode =
  | "CONFIG"
  | "USAGE"
  | "CORRUPTION"
  | "FORMAT"
  | "LEVEL"
  | "IDENTITY"
  | "LOCKED"
  | "IO_ERROR"
  | "NO_SPACE"
  | "NO_ADDRESS"
  | "INVALID_ARGUMENT"
  | "NOT_FOUND"
  | "EXISTS"
  | "COMPACTED"
  | "CLOSED"
  | "PROTOCOL";

/** The parts of the message `Cannot ACTION: PROBLEM (DAMAGE); ADVICE`. */
export interface Explanation {
  readonly action?: string;
  readonly problem: string;
  /** What exactly is wrong in a corrupt file. */
  readonly damage?: string;
  /** If it begins with a capital letter, it is a sentence of its own. */
  readonly advice?: string | Advice | undefined;
}

function textOf(
  { action, problem, damage, advice: given }: Explanation,
  dialect: Dialect = "kvraft",
): string {
  const advice = typeof given === "object" ? given[dialect] : given;
  const found = damage === undefined ? problem : `${problem} (${damage})`;
  const text = action === undefined ? found : `Cannot ${action}: ${found}`;
  return advice === undefined ? text : `${text}${/^[A-Z]/.test(advice) ? "." : ";"} ${advice}`;
}

/** The parts of each error's message. Kept outside the errors, so that their public type and printed form gain no field. */
const explanations = new WeakMap<Error, Explanation>();

/**
 * A failure that the environment caused, such as a full disk. A bug throws an AssertionError instead. Expected outcomes,
 * such as a missing key, are returned instead of thrown.
 */
export class KvraftError extends Error {
  override readonly name = "KvraftError";
  readonly code: ErrorCode;

  static {
    recognizeCopies(KvraftError, "KvraftError");
  }

  constructor(code: ErrorCode, message: string | Explanation, options?: ErrorOptions) {
    super(withoutPasswords(typeof message === "string" ? message : textOf(message)), options);
    this.code = code;
    if (typeof message !== "string") explanations.set(this, message);
  }
}

export function isNoSpace(error: unknown): error is KvraftError {
  return error instanceof KvraftError && error.code === "NO_SPACE";
}

export function explanationOf(error: KvraftError): Explanation {
  return explanations.get(error) ?? { problem: error.message };
}

/** Returns the error with its advice in the words of `dialect`. Call it where an error is shown or leaves the server. */
export function inDialect(error: KvraftError, dialect: Dialect | undefined): KvraftError {
  const message = textOf(explanationOf(error), dialect);
  return message === error.message ? error : new KvraftError(error.code, message, { cause: error });
}

/** Returns only the cause of an error, for a report that prints the file and the advice separately. */
export function problemOf(error: KvraftError): string {
  const { damage, problem } = explanationOf(error);
  return damage ?? problem;
}

/** Returns the error's message without its advice, for a server that repairs the cause by itself. */
export function withoutAdvice(error: KvraftError): string {
  return textOf({ ...explanationOf(error), advice: undefined });
}

/**
 * A data directory whose files are intact, but which its member can no longer use: it was reverted or is incomplete, or its
 * node was removed.
 */
export class LostDirectory extends KvraftError {
  constructor(message: string | Explanation) {
    super("IDENTITY", message);
  }
}

/** The cluster has committed the removal of this server's node, so it no longer needs the node's data. */
export class NodeRemoved extends LostDirectory {}

/** Returns a message without its leading `Cannot ACTION: `, for a message that names an action of its own. */
export function withoutAction(message: string): string {
  return message.replace(/^Cannot [a-z ]+: /, "");
}

/** Returns the text of any thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
