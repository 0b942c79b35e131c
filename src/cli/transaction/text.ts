/**
 * Parses a transaction written as text. Each line is one statement, quoted and escaped as at the interactive prompt:
 *
 *     # Move 10 from alice to bob, if alice has exactly 100.
 *     if value alice = 100
 *     then
 *       put alice 90
 *       increment bob 10
 *     else
 *       get alice
 *
 * `then` may be left out. A transaction inside of a transaction begins with `txn` and finishes with `end`. Empty lines and
 * lines that begin with # are skipped.
 */

import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { LineError, TransactionSource, tooDeep } from "../../protocols/json/transaction-source.ts";
import { transactionDepthMax } from "../../wire/state-limits.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { parseCommandLine, UsageError } from "../args.ts";
import { escapeBytes } from "../argument-bytes.ts";
import type { Call, Settings } from "../context.ts";
import { splitWords } from "../output/quoting.ts";
import { type Statement, statements } from "./statements.ts";

const lineFeed = 0x0a;
const numberSign = 0x23;

/** The statement keywords as a list for error messages: "if, get, list, ...". */
const allStatements = [...new Set(statements.map(({ name }) => name.split(" ")[0]))].join(", ");

/** Parses a transaction with one statement on each line. Throws a KvraftError with the number of the first invalid line. */
export function parseText(text: Bytes, settings: Settings, path: string | undefined): Transaction {
  const reader = new TextReader(settings, new TransactionSource(path));
  let line = 0;
  for (let start = 0; start <= text.length;) {
    line++;
    while (text[start] === 0x20 || text[start] === 0x09 || text[start] === 0x0d) start++;
    let end = start;
    while (end < text.length && text[end] !== lineFeed) end++;
    if (end > start && text[start] !== numberSign) reader.readLine(text.subarray(start, end), line);
    start = end + 1;
  }
  return reader.finish(line);
}

/** Adds the right syntax to a problem, unless it asks "did you mean ...?" or the usage names no single statement. */
function withUsage({ problem, usage = allStatements }: UsageError): string {
  return problem.endsWith("?") || usage.includes("<command>") ? problem : `${problem}; wanted: ${usage}`;
}

/** Collects the conditions and the operations of a transaction. */
class Parts {
  readonly comparisons: TxnComparison[] = [];
  readonly ifTrue: TxnOperation[] = [];
  readonly ifFalse: TxnOperation[] = [];
  /** The line on which the transaction begins. */
  readonly line: number;

  constructor(line: number) {
    this.line = line;
  }

  get transaction(): Transaction {
    const { comparisons, ifTrue, ifFalse } = this;
    return { continuesAfterFailure: false, comparisons, ifTrue, ifFalse };
  }
}

/** The parser's state for one transaction, outermost or nested: its statements so far, and the section being read. */
interface Level {
  readonly parts: Parts;
  section: "if" | "then" | "else";
}

class TextReader {
  readonly #settings: Settings;
  readonly #source: TransactionSource;
  readonly #levels: Level[] = [{ parts: new Parts(1), section: "if" }];

  constructor(settings: Settings, source: TransactionSource) {
    this.#settings = settings;
    this.#source = source;
  }

  readLine(text: Bytes, line: number): void {
    try {
      const split = splitWords(text);
      if (!split.ok) throw this.#source.error(line, split.problem);
      for (const { length } of split.words) this.#source.size.add(length, this.#settings.encoding);
      const parsed = parseCommandLine(split.words.map(escapeBytes), statements, []);
      if (parsed.kind !== "call") throw this.#source.error(line, "found no statement");
      const call = { ...parsed.call, settings: { ...this.#settings } };
      this.#add(parsed.command, call, line);
      // As a shell command, `put KEY @FILE` reads the file. A transaction reads none.
      if (
        parsed.command.name === "put" &&
        call.positionals[1]!.startsWith("@") &&
        !/\s["']@/.test(fromUtf8(text))
      )
        throw this.#source.error(
          line,
          "a transaction reads no file for a value with @; put the value in quotes to store it as it is written",
        );
    } catch (error) {
      if (!(error instanceof KvraftError) || error instanceof LineError) throw error;
      throw this.#source.error(line, error instanceof UsageError ? withUsage(error) : error.message);
    }
  }

  /** Returns the transaction. Throws if it is empty, or if a nested `txn` has no `end`. Call this after the last line. */
  finish(line: number): Transaction {
    const { parts } = this.#levels.at(-1)!;
    if (this.#levels.length > 1) throw this.#source.error(line, `the txn of line ${parts.line} has no end`);
    const { comparisons, ifTrue, ifFalse } = parts;
    if (comparisons.length + ifTrue.length + ifFalse.length === 0)
      throw this.#source.error(line, "found no statement, wanted a line such as: put <key> <value>");
    return parts.transaction;
  }

  #add(statement: Statement, call: Call, line: number): void {
    const level = this.#levels.at(-1)!;
    const { parts, section } = level;
    switch (statement.kind) {
      case "condition":
        if (section !== "if")
          throw this.#source.error(
            line,
            "found if after the first operation, wanted all conditions before it",
          );
        this.#source.countPart(line);
        parts.comparisons.push(statement.compare(call));
        break;
      case "action":
        this.#source.countPart(line);
        this.#operationsOf(level).push(statement.operate(call));
        break;
      case "then":
        if (section !== "if")
          throw this.#source.error(
            line,
            `found then after ${section === "else" ? "else" : "the first operation"}`,
          );
        level.section = "then";
        break;
      case "else":
        if (section === "else") throw this.#source.error(line, "found a second else");
        level.section = "else";
        break;
      case "txn":
        this.#source.countPart(line);
        if (this.#levels.length >= transactionDepthMax) throw this.#source.error(line, tooDeep);
        this.#operationsOf(level);
        this.#levels.push({ parts: new Parts(line), section: "if" });
        break;
      case "end": {
        if (this.#levels.length === 1) throw this.#source.error(line, "found end without txn");
        this.#levels.pop();
        const { transaction } = parts;
        this.#operationsOf(this.#levels.at(-1)!).push({ type: "transaction", transaction });
      }
    }
  }

  /**
   * Returns the branch (`then` or `else`) that receives the next operation. The keyword `then` is optional, so an operation
   * that follows the conditions starts the `then` branch.
   */
  #operationsOf(level: Level) {
    if (level.section === "if") level.section = "then";
    return level.section === "then" ? level.parts.ifTrue : level.parts.ifFalse;
  }
}
