import type { GivenBytes } from "../arguments/given-bytes.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { CallOptions } from "../call-options.ts";
import { ignoreKVError } from "../kv-error.ts";
import { valueBytes } from "../writes/compound-writes.ts";
import type { RegisteredKey } from "./registered-key.ts";

/** `timeoutMs` and `signal` apply only to the first write. */
export interface RegisterOptions extends CallOptions {
  /** The servers delete the key this many ms after the process has died. Default: 10000. */
  readonly ttlMs?: number;
  /**
   * Called with the reason when the key is not confirmed, as in an outage, and with undefined when it is registered again.
   * Default: a warning of the process.
   */
  readonly onDelay?: (reason: string | undefined) => void;
}

/** A key that exists for as long as its process runs. `await using` releases it. */
export class Registration<Value = GivenBytes> {
  readonly #key: RegisteredKey;
  readonly #encode: (value: Value) => GivenBytes;

  /** @internal */
  constructor(key: RegisteredKey, encode: (value: Value) => GivenBytes) {
    this.#key = key;
    this.#encode = encode;
  }

  /** Whether the last check, less than a TTL ago, has found the key as this process wrote it. This is no lock. */
  get isRegistered(): boolean {
    return this.#key.isRegistered;
  }

  /**
   * Changes the value. While another process has the key, the value is kept until the key is free. Rejects as `put` does.
   * After the outcome `unknown`, as in an outage, the registration writes the new value as soon as it can.
   */
  async update(value: Value, options: CallOptions = {}): Promise<void> {
    checkOptions("update the registration", options, optionsOf.call);
    await this.#key.update(valueBytes(this.#encode(value)), options);
  }

  /**
   * Ends the registration, and deletes the key unless another process has taken it over. Rejects when the servers do not
   * answer; then the key expires after its TTL.
   */
  async release(options: CallOptions = {}): Promise<void> {
    checkOptions("release the registration", options, optionsOf.call);
    await this.#key.release(options);
  }

  /** Like `release`, but does not reject when the servers do not answer. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release().catch(ignoreKVError);
  }

  /** @internal */
  encodedBy<Input>(encode: (value: Input) => GivenBytes): Registration<Input> {
    return new Registration(this.#key, encode);
  }
}
