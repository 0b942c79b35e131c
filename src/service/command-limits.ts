import type { Limits } from "../config/config.ts";
import { unreachable } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { commandBytesMax } from "../replica/replica-limits.ts";
import type { KeyCommand } from "../wire/command-facts.ts";
import type { Status } from "../wire/result-status.ts";
import type { Transaction, TxnOperation } from "../wire/transaction/transaction.ts";

/** The reason why a request is refused. */
export interface Problem {
  readonly status: Status;
  readonly text: string;
}

type KeyLimits = Pick<Limits, "keyBytes" | "valueBytes">;

/**
 * Checks the keys and values of a command against the limits of this node. `bytes` is the length of the encoded command.
 * Returns undefined when the command exceeds no limit.
 * The check runs before a command is proposed. It must not run when the command is applied: nodes may have different limits,
 * so one node might apply a command that another refuses.
 */
export function sizeProblemOf(command: KeyCommand, bytes: number, limits: KeyLimits): Problem | undefined {
  const problem = problemOf(command, limits);
  if (problem !== undefined || bytes <= commandBytesMax) return problem;
  const text = `The command has ${bytes} bytes, at most ${commandBytesMax} are allowed`;
  return { status: "ErrTooLarge", text };
}

/** Returns an ErrTooLarge problem if `key` is longer than `keyBytes`, otherwise undefined. */
export function keyProblemOf(key: Bytes, { keyBytes }: Pick<Limits, "keyBytes">): Problem | undefined {
  return key.length > keyBytes ? tooLarge("key", key.length, keyBytes) : undefined;
}

function problemOf(command: KeyCommand, limits: KeyLimits): Problem | undefined {
  switch (command.type) {
    case "test":
    case "compact":
    case "purge":
    case "renew":
    case "users":
    case "backups":
    case "role":
    case "follow":
      return undefined;
    case "transaction":
      return problemOfTransaction(command.transaction, limits);
    case "put":
    case "delete":
      return keyProblemOf(command.key, limits) ?? valueProblemOf(command, limits);
    default:
      return unreachable(command);
  }
}

/**
 * Checks the sizes of keys and values in both branches of a transaction. Skips the bounds of ranges, because a valid bound
 * can be longer than any key. For example, a client continues a scan after the key "a" at the bound "a\0".
 */
function problemOfTransaction(transaction: Transaction, limits: KeyLimits): Problem | undefined {
  for (const { keys } of transaction.comparisons) {
    const problem = keys instanceof Uint8Array ? keyProblemOf(keys, limits) : undefined;
    if (problem !== undefined) return problem;
  }
  for (const operations of [transaction.ifTrue, transaction.ifFalse])
    for (const operation of operations) {
      const problem = problemOfOperation(operation, limits);
      if (problem !== undefined) return problem;
    }
  return undefined;
}

function problemOfOperation(operation: TxnOperation, limits: KeyLimits): Problem | undefined {
  switch (operation.type) {
    case "transaction":
      return problemOfTransaction(operation.transaction, limits);
    case "range":
    case "query":
    case "clear":
    case "delete-range":
    case "grant":
    case "revoke":
      return undefined;
    case "get":
    case "put":
    case "delete":
    case "add":
      return keyProblemOf(operation.key, limits) ?? valueProblemOf(operation, limits);
    default:
      return unreachable(operation);
  }
}

function valueProblemOf(
  put: { readonly type: string; readonly value?: Bytes | undefined },
  { valueBytes }: KeyLimits,
): Problem | undefined {
  const length = put.value?.length ?? 0;
  return length > valueBytes ? tooLarge("value", length, valueBytes) : undefined;
}

function tooLarge(what: "key" | "value", found: number, most: number): Problem {
  const text =
    `The ${what} has ${found} bytes, at most ${most} are allowed; ` +
    `store less, or raise limits.${what}Bytes on the servers`;
  return { status: "ErrTooLarge", text };
}
