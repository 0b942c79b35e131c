import type { BudgetedPort, PortShare } from "../rpc/port-share.ts";

interface Account {
  /** The number of connections that are reserved for this port alone. */
  readonly own: number;
  readonly wanted: () => number;
  port?: BudgetedPort;
}

/**
 * Lends the shared file descriptors to the ports that need them. A port keeps what it has borrowed for busy connections, but
 * its idle ones are closed on demand, so a connection leak on one port cannot block another port.
 */
export class ConnectionBudget {
  readonly #common: number;
  readonly #accounts = new Map<string, Account>();

  constructor(common: number) {
    this.#common = common;
  }

  get limitHits(): Record<string, number> {
    return Object.fromEntries([...this.#accounts].map(([name, { port }]) => [name, port?.limitHits ?? 0]));
  }

  open(name: string, own: number, wanted: () => number): Required<PortShare> {
    this.#accounts.set(name, { own, wanted });
    return this.shareOf(name);
  }

  /** A port that the server does not have gets no connections. */
  shareOf(name: string): Required<PortShare> {
    const account = this.#accounts.get(name) ?? { own: 0, wanted: () => 0 };
    return {
      max: () => Math.min(account.wanted(), account.own + this.#common - this.keptFrom(name)),
      join: (port) => {
        account.port = port;
      },
      accepted: () => this.#reclaim(),
    };
  }

  /** Returns how many of the common descriptors the other ports keep. */
  keptFrom(name: string): number {
    const asking = this.#accounts.get(name);
    let kept = 0;
    for (const account of this.#accounts.values())
      if (account !== asking) kept += Math.max(0, (account.port?.neededCount ?? 0) - account.own);
    return Math.min(kept, this.#common);
  }

  #reclaim(): void {
    let lent = 0;
    let idlest: BudgetedPort | undefined;
    for (const { own, port } of this.#accounts.values()) {
      if (port === undefined || port.connectionCount <= own) continue;
      lent += port.connectionCount - own;
      if (idlest === undefined || spareOf(port) > spareOf(idlest)) idlest = port;
    }
    if (lent > this.#common) idlest?.makeRoom();
  }
}

function spareOf({ connectionCount, neededCount }: BudgetedPort): number {
  return connectionCount - neededCount;
}
