import { type Bytes, emptyBytes, equalBytes } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import { recognizeCopies } from "../../lib/copies.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import type { Transaction as WireTransaction } from "../../wire/transaction/transaction.ts";
import {
  decodeTransactionResult,
  type TransactionResult as WireResult,
} from "../../wire/transaction/transaction-result.ts";
import { givesLifetime } from "../arguments/given-lifetime.ts";
import { shown } from "../arguments/given-options.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { PutOptions } from "../call-options.ts";
import { changeOf, type SendChange } from "./change.ts";
import { Comparison } from "./comparisons.ts";
import { runWithLifetime } from "./default-lifetime.ts";
import { Operation, type ResultContext } from "./operation.ts";
import { prefixedTransaction, unprefixedResult } from "./prefixed-transaction.ts";

type Operations = readonly Operation<unknown>[];

/** Maps a tuple of operations to the tuple of their result types. */
export type ResultsOf<Given extends Operations> = {
  readonly [At in keyof Given]: Given[At] extends Operation<infer Result> ? Result : never;
};

/** The result of a transaction whose conditions were all true. */
export interface ThenResult<Then extends Operations> {
  readonly isTrue: true;
  /** The revision of the database after the transaction. All changes of the transaction have this revision. */
  readonly revision: number;
  /** The results of the operations in `then`. */
  readonly results: ResultsOf<Then>;
}

/** The result of a transaction with a condition that was false. */
export interface ElseResult<Else extends Operations> {
  readonly isTrue: false;
  /** The revision of the database after the transaction. All changes of the transaction have this revision. */
  readonly revision: number;
  /** The results of the operations in `else`. */
  readonly results: ResultsOf<Else>;
}

/** The function that sends a transaction, and its options. Each stage of the transaction builder passes them on. */
interface Origin {
  readonly send: SendChange;
  readonly options: PutOptions;
  /** The prefix of the namespace, which all keys of the transaction get. Empty outside of a namespace. */
  readonly prefix: Bytes;
}

interface Parts extends Origin {
  readonly comparisons: readonly Comparison[];
  readonly ifTrue: Operations;
  readonly ifFalse: Operations;
}

/** The empty builder that `client.transaction()` returns. Continue with `if` or `then`. */
export class NewTransaction {
  readonly #origin: Origin;

  /** @internal */
  constructor(send: SendChange, options: PutOptions = {}, prefix = emptyBytes) {
    this.#origin = { send, options, prefix };
  }

  /** @internal Returns the same builder for the keys of a namespace. */
  static within(empty: NewTransaction, prefix: Bytes): NewTransaction {
    return new NewTransaction(empty.#origin.send, empty.#origin.options, prefix);
  }

  /** @internal Runs a transaction that is in the servers' form already, and returns their result as it is. */
  static run(
    empty: NewTransaction,
    asked: WireTransaction,
    name = "run the transaction",
  ): Promise<WireResult & { readonly revision: number }> {
    const { send, options } = empty.#origin;
    const read = (payload: ByteReader, { revision }: AnswerHead) => {
      const { isTrue, results } = decodeTransactionResult(payload, asked);
      return { isTrue, results, revision };
    };
    return send(name, changeOf(asked), read, options);
  }

  /** Adds conditions. The servers evaluate them before they run any operation of the transaction. */
  if(...comparisons: readonly Comparison[]): ConditionalTransaction {
    for (const given of comparisons)
      if (!(given instanceof Comparison)) throw notA("a condition", given, 'compare.valueOf("a").is("1")');
    return new ConditionalTransaction(this.#origin, comparisons);
  }

  /** Adds the operations. They run in order, and each one sees the effects of the earlier ones. */
  // biome-ignore lint/suspicious/noThenProperty: `then` is the natural name after `if`. `await` gets a TypeError.
  then<Then extends Operations>(...operations: Then): ReadyTransaction<ThenResult<Then>> {
    const ifTrue = checkOperations(operations, this.#origin);
    return new ReadyTransaction({ ...this.#origin, comparisons: [], ifTrue, ifFalse: [] });
  }
}

/** The transaction builder after `if`. It cannot run until `then` adds the operations. */
export class ConditionalTransaction {
  readonly #origin: Origin;
  readonly #comparisons: readonly Comparison[];

  /** @internal */
  constructor(origin: Origin, comparisons: readonly Comparison[]) {
    this.#origin = origin;
    this.#comparisons = comparisons;
  }

  /**
   * Adds the operations that run when all conditions are true. They run in order, and each one sees the effects of the
   * earlier ones. The list of operations may be empty.
   */
  // biome-ignore lint/suspicious/noThenProperty: `then` is the natural name after `if`. `await` gets a TypeError.
  then<Then extends Operations>(...operations: Then): CompleteTransaction<Then> {
    const comparisons = this.#comparisons;
    return new CompleteTransaction({
      ...this.#origin,
      comparisons,
      ifTrue: checkOperations(operations, this.#origin),
      ifFalse: [],
    });
  }
}

/**
 * A complete transaction that is ready to be sent. To run it, `await` it or call `run`. It runs only once: a second `await`
 * gets the same result.
 */
export class ReadyTransaction<Result> implements PromiseLike<Result> {
  /** @internal */
  protected readonly parts: Parts;
  #result: Promise<Result> | undefined;

  static {
    recognizeCopies(ReadyTransaction, "ReadyTransaction");
  }

  /** @internal */
  constructor(parts: Parts) {
    this.parts = parts;
  }

  /** Runs the transaction, and otherwise behaves like `Promise.then`. `await` calls this method. */
  // biome-ignore lint/suspicious/noThenProperty: `await` has to run the transaction.
  then<Next = Result, Other = never>(
    fulfilled?: ((result: Result) => Next | PromiseLike<Next>) | null,
    rejected?: ((error: unknown) => Other | PromiseLike<Other>) | null,
  ): Promise<Next | Other> {
    if (fulfilled instanceof Operation)
      throw new TypeError("Cannot add operations with a second then: give all of them to the first one");
    return this.run().then(fulfilled, rejected);
  }

  /**
   * Runs the transaction. It enters the write queue before `run` returns, so this client's later writes are applied after
   * it. Rejects with a KVError as `put` does.
   */
  run(options: PutOptions = {}): Promise<Result> {
    this.#result ??= this.#run(options);
    return this.#result;
  }

  async #run(options: PutOptions): Promise<Result> {
    const name = "run the transaction";
    checkOptions(name, options, optionsOf.put);
    const { send, prefix } = this.parts;
    const [asked, all] = [prefixedTransaction(this.asked, prefix), { ...this.parts.options, ...options }];
    if (givesLifetime(all)) {
      const result = await runWithLifetime(send, name, asked, all);
      return this.resultOf(unprefixedResult(result, prefix), result);
    }
    const read = (payload: ByteReader, { revision, wallMs }: AnswerHead) =>
      this.resultOf(unprefixedResult(decodeTransactionResult(payload, asked), prefix), {
        source: payload.source,
        revision,
        wallMs,
      });
    return send(name, changeOf(asked), read, all);
  }

  /** Whether the options of the transaction have a lifetime. */
  get givesLifetime(): boolean {
    return givesLifetime(this.parts.options);
  }

  /** The prefix of the namespace that has made the transaction. */
  get prefix(): Bytes {
    return this.parts.prefix;
  }

  /** Whether the transaction may run only while a lock is held (the option `whileHeld`). */
  get needsLock(): boolean {
    return this.parts.options.whileHeld !== undefined;
  }

  /** @internal The transaction in the form that is sent to the servers. */
  get asked(): WireTransaction {
    const { comparisons, ifTrue, ifFalse } = this.parts;
    return {
      continuesAfterFailure: false,
      comparisons: comparisons.map((comparison) => comparison.asked),
      ifTrue: ifTrue.map((operation) => operation.asked),
      ifFalse: ifFalse.map((operation) => operation.asked),
    };
  }

  /** @internal */
  resultOf({ isTrue, results }: WireResult, context: ResultContext): Result {
    const operations = isTrue ? this.parts.ifTrue : this.parts.ifFalse;
    const { revision } = context;
    return {
      isTrue,
      revision,
      results: operations.map((operation, at) => operation.resultOf(results[at]!, context)),
    } as Result;
  }
}

/** The transaction builder after `if` and `then`. Await it to run it, or add `else` first. */
export class CompleteTransaction<Then extends Operations> extends ReadyTransaction<
  ThenResult<Then> | ElseResult<readonly []>
> {
  /** Adds the operations that run when a condition is false. */
  else<Else extends Operations>(...operations: Else): ReadyTransaction<ThenResult<Then> | ElseResult<Else>> {
    return new ReadyTransaction({ ...this.parts, ifFalse: checkOperations(operations, this.parts) });
  }
}

function checkOperations<Given extends Operations>(operations: Given, { prefix }: Origin): Given {
  for (const given of operations) {
    if (!(given instanceof Operation)) throw notA("an operation", given, 'operations.put("a", "1")');
    if (given.prefix !== undefined && !equalBytes(given.prefix, prefix))
      throw new TypeError(
        "Cannot use an inner transaction of another namespace: make both with the same one",
      );
  }
  return operations;
}

function notA(what: string, given: unknown, example: string): TypeError {
  const found = typeof given === "function" ? "a function" : shown(given);
  return new TypeError(
    `Cannot make the transaction: found ${found}, wanted ${what}, for example ${example}; await a transaction only ` +
      "after its operations were added with then",
  );
}
