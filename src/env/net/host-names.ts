import type { Clock, Timer } from "../clock.ts";
import { type Lookup, lookUpAddresses } from "./resolver.ts";

/** The maximum number of concurrent DNS lookups. Any further lookup fails at once. A lookup holds a few KiB and a socket. */
export const lookupsMax = 32;
/** How long (ms) the resolved addresses of a host name are cached before it is looked up again. */
export const freshMs = 5_000;
/** If refreshing a cached host name takes longer than this (ms), the caller gets the stale cached addresses. */
export const staleAfterMs = 100;

/**
 * The addresses of `localhost`. This name needs no resolver (RFC 6761), so it also works when the resolver does not.
 */
const loopback = ["127.0.0.1", "::1"];

/** The addresses of a name (at least one), or an error code such as ENOTFOUND. */
export type LookupOutcome =
  | { readonly ok: true; readonly addresses: readonly string[] }
  | { readonly ok: false; readonly code: string };

type LookupDone = (outcome: LookupOutcome) => void;

interface Name {
  /** The cached IP addresses of this host name. Empty if none are known. */
  addresses: readonly string[];
  answeredAtMs: number;
  lookup: Lookup | undefined;
  readonly waiting: Set<LookupDone>;
}

/**
 * A DNS cache. Concurrent requests for a name share one lookup. If refreshing a name is slow, the cache returns the name's
 * old addresses.
 */
export class HostNames {
  readonly #clock: Clock;
  readonly #start: (host: string) => Lookup;
  /**
   * The cached addresses and pending lookup for each host name. Needs no eviction, because names come only from the
   * configuration and the cluster's member lists.
   */
  readonly #names = new Map<string, Name>();
  #lookupCount = 0;

  constructor(clock: Clock, start: (host: string) => Lookup = lookUpAddresses) {
    this.#clock = clock;
    this.#start = start;
  }

  /**
   * Resolves `host`, and calls `done` at most once with the result, possibly before returning. `done` is not called after
   * `cancel`. There is no timeout: for an uncached name, `done` waits as long as the resolver does.
   */
  lookUp(host: string, done: LookupDone): { cancel(): void } {
    if (host.toLowerCase() === "localhost") {
      done({ ok: true, addresses: loopback });
      return { cancel: () => {} };
    }
    const name = this.#nameOf(host.toLowerCase());
    const isKnown = name.addresses.length > 0;
    if (isKnown && this.#clock.monotonicMs() - name.answeredAtMs < freshMs) {
      done({ ok: true, addresses: name.addresses });
      return { cancel: () => {} };
    }
    let timer: Timer | undefined;
    const tell: LookupDone = (outcome) => {
      name.waiting.delete(tell);
      timer?.cancel();
      done(outcome);
    };
    name.waiting.add(tell);
    if (isKnown) timer = this.#clock.after(staleAfterMs, () => tell({ ok: true, addresses: name.addresses }));
    this.#startLookup(host, name);
    return {
      cancel: () => {
        name.waiting.delete(tell);
        timer?.cancel();
        // Cancel the DNS lookup when its last caller has left, so that it does not keep the process alive.
        if (name.waiting.size === 0) this.#cancelLookup(name);
      },
    };
  }

  #nameOf(host: string): Name {
    const known = this.#names.get(host);
    if (known !== undefined) return known;
    const name: Name = { addresses: [], answeredAtMs: 0, lookup: undefined, waiting: new Set() };
    this.#names.set(host, name);
    return name;
  }

  #startLookup(host: string, name: Name): void {
    if (name.lookup !== undefined) return;
    if (this.#lookupCount >= lookupsMax) {
      this.#clock.soon(() => this.#failed(name, "ETOOMANYLOOKUPS"));
      return;
    }
    const lookup = this.#start(host);
    name.lookup = lookup;
    this.#lookupCount++;
    const settle = (run: () => void) =>
      this.#clock.soon(() => {
        if (name.lookup !== lookup) return;
        name.lookup = undefined;
        this.#lookupCount--;
        run();
      });
    lookup.addresses.then(
      (addresses) => settle(() => this.#answered(name, addresses)),
      (error: unknown) => settle(() => this.#ended(name, codeOf(error))),
    );
  }

  #cancelLookup(name: Name): void {
    if (name.lookup === undefined) return;
    const { lookup } = name;
    name.lookup = undefined;
    this.#lookupCount--;
    lookup.cancel();
  }

  #answered(name: Name, addresses: readonly string[]): void {
    if (addresses.length === 0) return this.#ended(name, "ENOTFOUND");
    name.addresses = addresses;
    name.answeredAtMs = this.#clock.monotonicMs();
    for (const tell of [...name.waiting]) tell({ ok: true, addresses });
  }

  #ended(name: Name, code: string): void {
    // These two codes mean that the host no longer has any address, so forget its cached addresses. Any other code means
    // only that the lookup failed, so keep using the cached addresses.
    if (code === "ENOTFOUND" || code === "ENODATA") name.addresses = [];
    this.#failed(name, code);
  }

  #failed({ waiting, addresses }: Name, code: string): void {
    const outcome: LookupOutcome = addresses.length > 0 ? { ok: true, addresses } : { ok: false, code };
    for (const tell of [...waiting]) tell(outcome);
  }
}

/** Returns the code of `error` without the prefix `DNS_`, so `DNS_ENOTFOUND` becomes `ENOTFOUND`. */
function codeOf(error: unknown): string {
  if (typeof error !== "object" || error === null || !("code" in error)) return String(error);
  return String(error.code).replace(/^DNS_/, "");
}
