/**
 * The resolver of the operating system, on Bun. It also knows `myhostname`, mDNS and the split DNS of macOS, but a lookup
 * cannot be cancelled, and occupies a thread of the pool that writes files. So it is asked only after `lookUpAddresses`.
 */
import { isLinkLocalHost } from "../../address/address.ts";
import { type Lookup, lookUpAddresses } from "./resolver.ts";

/**
 * A pending lookup keeps its thread's event loop alive. In a worker that is unreferenced, it does not keep the process
 * alive.
 */
const workerSource = `onmessage = ({ data }) => Bun.dns.lookup(data, { backend: "system" })
  .then((found) => found.map(({ address }) => address), () => []).then((addresses) => postMessage(addresses));`;

/** A project that installs from git checks this file, often with the DOM's `Worker`, which lacks Bun's methods. */
type ResolverWorker = Worker & { ref(): void; unref(): void };

interface Question {
  readonly host: string;
  readonly answer: (addresses: readonly string[]) => void;
}

/** Asks the system one name at a time, so that hanging lookups hold only one thread of the pool. */
class SystemResolver {
  #worker: ResolverWorker | undefined;
  /** The name that the worker is looking up, also if nobody waits for it any more. */
  #asked: string | undefined;
  readonly #waiting = new Set<Question>();

  /** The lookup gives no address if the system knows none, or fails. It never rejects. */
  ask(host: string): Lookup {
    const { promise, resolve } = Promise.withResolvers<readonly string[]>();
    const question = { host, answer: resolve };
    this.#waiting.add(question);
    this.#askNext();
    const cancel = (): void => {
      if (this.#waiting.delete(question)) this.#askNext();
    };
    return { addresses: promise, cancel };
  }

  #askNext(): void {
    const [next] = this.#waiting;
    if (next === undefined) return this.#worker?.unref();
    this.#worker ??= this.#startWorker();
    this.#worker.ref();
    if (this.#asked !== undefined) return;
    this.#asked = next.host;
    this.#worker.postMessage(next.host);
  }

  #startWorker(): ResolverWorker {
    const worker = new Worker(URL.createObjectURL(new Blob([workerSource], { type: "text/javascript" })));
    worker.onmessage = ({ data }) => this.#answered(data as string[]);
    worker.onerror = () => {
      this.#worker = undefined;
      this.#answered([]);
    };
    return worker as ResolverWorker;
  }

  #answered(found: readonly string[]): void {
    // `myhostname` puts the link-local address of each interface first, and a dial tries only the first few addresses.
    const addresses = [...new Set(found)].sort((a, b) => +isLinkLocalHost(a) - +isLinkLocalHost(b));
    for (const question of this.#waiting) {
      if (question.host !== this.#asked) continue;
      this.#waiting.delete(question);
      question.answer(addresses);
    }
    this.#asked = undefined;
    this.#askNext();
  }
}

let resolver: SystemResolver | undefined;

/** Returns the lookup of `host` by the system. It gives no address if the system knows none, and never rejects. */
export function askSystem(host: string): Lookup {
  resolver ??= new SystemResolver();
  return resolver.ask(host);
}

/** The lookup of commands and of the library. Windows has neither `/etc/hosts` nor `/etc/resolv.conf`. */
export function lookUpAnywhere(host: string): Lookup {
  return process.platform === "win32"
    ? askSystem(host)
    : orElse(lookUpAddresses(host), () => askSystem(host));
}

/** Begins `second` if `first` fails. If that finds no address either, the error is that of `first`. */
export function orElse(first: Lookup, second: () => Lookup): Lookup {
  let current: Lookup | undefined = first;
  const addresses = first.addresses.catch(async (error: unknown) => {
    current &&= second();
    const found = await current?.addresses;
    if (!found?.length) throw error;
    return found;
  });
  const cancel = (): void => {
    current?.cancel();
    current = undefined;
  };
  return { addresses, cancel };
}
