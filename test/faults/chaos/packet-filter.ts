/** The ports of proxies whose packets are dropped: packets to the proxy, and packets from the proxy. */
export interface SilentPorts {
  readonly to: readonly number[];
  readonly from: readonly number[];
}

const table = `
table inet chaos {
  set to { type inet_service; }
  set from { type inet_service; }
  counter dropped { }
  chain input {
    type filter hook input priority 0;
    tcp dport @to counter name dropped drop
    tcp sport @from counter name dropped drop
  }
}
`;

/**
 * Drops packets without an error, so that TCP behaves as in a real broken network and sends again after longer and
 * longer times. Needs a separate network (in-own-network). The rules end with this network, and no other process sees
 * them.
 */
export class PacketFilter {
  /** Opens the filter. Returns undefined when this process has no separate network. Then the proxies freeze instead. */
  static open(): PacketFilter | undefined {
    if (process.env["KVRAFT_CHAOS_NETWORK"] !== "own") return undefined;
    nft(table);
    return new PacketFilter();
  }

  setSilent({ to, from }: SilentPorts): void {
    const lines = ["flush set inet chaos to", "flush set inet chaos from"];
    if (to.length > 0) lines.push(`add element inet chaos to { ${to.join(", ")} }`);
    if (from.length > 0) lines.push(`add element inet chaos from { ${from.join(", ")} }`);
    nft(`${lines.join("\n")}\n`);
  }

  /** The number of packets that were dropped. */
  get dropped(): number {
    const told = Bun.spawnSync(["nft", "list", "counter", "inet", "chaos", "dropped"]);
    return Number(/packets (\d+)/.exec(told.stdout.toString())?.[1] ?? 0);
  }
}

function nft(commands: string): void {
  const done = Bun.spawnSync(["nft", "-f", "-"], { stdin: Buffer.from(commands) });
  if (done.exitCode !== 0) throw new Error(`Cannot filter packets: nft says ${done.stderr.toString()}`);
}
