import { isLocalhost } from "../../address/address.ts";
import type { Clock, Timer } from "../clock.ts";
import { dnsCodeOf } from "./dns-question.ts";
import { type Lookup, lookUpAddresses } from "./resolver.ts";

/** The maximum number of concurrent DNS lookups. Any further lookup fails at once. A lookup holds a few KiB and a socket. */
export const lookupsMax = 32;
/** How long (ms) the resolved addresses of a host name are cached before it is looked up again. */
export const freshMs = 5_000;
/** If refreshing a cached host name takes longer than this (ms), the caller gets the stale cached addresses. */
export const staleAfterMs = 100;
/**
 * A slow lookup goes on for this many ms after its last caller has left. A dial may give up before a name server answers,
 * and the next dial then joins the lookup. If each began anew, none would ever get the answer.
 */
export const lingerMs = 1_000;

/**
 * The addresses of `localhost`. This name needs no resolver (RFC 6761), so it also works when the resolver does not.
 */
export const loopback: readonly string[] = ["127.0.0.1", "::1"];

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
  askedAtMs: number;
  /** Cancels `lookup` while nobody waits for it. */
  linger: Timer | undefined;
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
    if (isLocalhost(host)) {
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
        if (name.waiting.size === 0) this.#abandonLookup(name);
      },
    };
  }

  #nameOf(host: string): Name {
    const known = this.#names.get(host);
    if (known !== undefined) return known;
    const name: Name = {
      addresses: [],
      answeredAtMs: 0,
      lookup: undefined,
      askedAtMs: 0,
      linger: undefined,
      waiting: new Set(),
    };
    this.#names.set(host, name);
    return name;
  }

  #startLookup(host: string, name: Name): void {
    name.linger?.cancel();
    if (name.lookup !== undefined) return;
    if (this.#lookupCount >= lookupsMax) {
      this.#clock.soon(() => this.#failed(name, "ETOOMANYLOOKUPS"));
      return;
    }
    const lookup = this.#start(host);
    name.lookup = lookup;
    name.askedAtMs = this.#clock.monotonicMs();
    this.#lookupCount++;
    const settle = (run: () => void) =>
      this.#clock.soon(() => {
        if (name.lookup !== lookup) return;
        name.linger?.cancel();
        name.lookup = undefined;
        this.#lookupCount--;
        run();
      });
    lookup.addresses.then(
      (addresses) => settle(() => this.#answered(name, addresses)),
      (error: unknown) => settle(() => this.#ended(name, dnsCodeOf(error))),
    );
  }

  /** Ends a lookup that nobody waits for, so that it does not keep the process alive. */
  #abandonLookup(name: Name): void {
    name.linger?.cancel();
    if (name.lookup === undefined) return;
    if (this.#clock.monotonicMs() - name.askedAtMs < staleAfterMs) this.#cancelLookup(name);
    else name.linger = this.#clock.after(lingerMs, () => this.#cancelLookup(name));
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
