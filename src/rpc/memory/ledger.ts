import type { Clock } from "../../env/clock.ts";
import { assert } from "../../lib/assert.ts";
import { freedBytesMax } from "../wire-limits.ts";
import type { Reservation } from "./reservation.ts";

/** A connection, as its account sees it. */
export interface Holder {
  readonly memory: Reservation;
  /** Must release `memory`, and call `Account.delete`. */
  terminate(closing: { readonly cause: "full"; readonly text: string }): void;
}

/** Above a limit, connections are closed until this part of it is left. */
const keptFraction = 7 / 8;
/** Memory that is freed in smaller pieces is left to the garbage collector's own pace. */
const countedBytesMin = 4096;

/** The memory of a server's clients, with an account for each port. Above `bytesMax`, the fullest port gives way. */
export class Ledger {
  bytesMax: number;
  readonly #clock: Clock;
  readonly #accounts: Account[] = [];
  #bytes = 0;
  #isCheckDue = false;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(account: Account): void {
    this.#accounts.push(account);
  }

  changed(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes <= this.bytesMax || this.#isCheckDue) return;
    this.#isCheckDue = true;
    // Closing a connection ends its calls, which must not happen in the middle of another port's work.
    this.#clock.soon(() => this.#check());
  }

  #check(): void {
    const problem = `the clients of all ports hold more than ${this.bytesMax} bytes together`;
    for (const account of this.#accounts.toSorted((a, b) => b.bytes - a.bytes))
      if (this.#bytes > this.bytesMax) account.cutOff(this.#bytes - this.bytesMax * keptFraction, problem);
    this.#isCheckDue = false;
  }
}

/**
 * The memory of one port's connections. Above `bytesMax`, those that hold the most are closed. A limit for each connection
 * is not enough, because thousands of them could reach theirs at once.
 */
export class Account {
  readonly #problem: string;
  readonly #bytesMax: number;
  readonly #collect: () => void;
  readonly #ledger: Ledger | undefined;
  readonly #holders = new Set<Holder>();
  #bytes = 0;
  /** Bytes that were freed since the last call of `collect`. */
  #freedBytes = 0;

  /** Messages call the connections `name`. `collect` should schedule the garbage collector: much memory was freed. */
  constructor(name: string, bytesMax: number, collect: () => void = () => {}, ledger?: Ledger) {
    this.#problem = `${name} hold more than ${bytesMax} bytes together`;
    this.#bytesMax = bytesMax;
    this.#collect = collect;
    this.#ledger = ledger;
    ledger?.add(this);
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(holder: Holder): void {
    this.#holders.add(holder);
    holder.memory.reportTo(this.#changed);
  }

  delete(holder: Holder): void {
    assert(holder.memory.bytes === 0, "a closed connection holds no memory");
    this.#holders.delete(holder);
    if (this.#holders.size === 0) assert(this.#bytes === 0, "a port without connections holds no memory");
  }

  /** Closes the largest connections until `bytes` are freed. */
  cutOff(bytes: number, problem: string): void {
    const goalBytes = Math.max(0, this.#bytes - bytes);
    for (const holder of [...this.#holders].sort((a, b) => b.memory.bytes - a.memory.bytes)) {
      if (this.#bytes <= goalBytes) break;
      holder.terminate({ cause: "full", text: `${problem}, and this one ${holder.memory.bytes} of them` });
    }
    this.#collect();
  }

  readonly #changed = (bytes: number): void => {
    this.#bytes += bytes;
    this.#ledger?.changed(bytes);
    if (bytes <= -countedBytesMin) this.#freed(-bytes);
    else if (bytes > 0 && this.#bytes > this.#bytesMax)
      this.cutOff(this.#bytes - this.#bytesMax * keptFraction, this.#problem);
  };

  #freed(bytes: number): void {
    this.#freedBytes += bytes;
    if (this.#freedBytes < freedBytesMax) return;
    this.#freedBytes = 0;
    this.#collect();
  }
}
