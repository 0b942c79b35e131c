import { spawnSync } from "node:child_process";

/**
 * Several virtual machines on this machine. They are network namespaces, and a router connects them. The router can drop
 * all packets between two of them. The sender gets no error, as in a broken network. Needs root and iproute2.
 */
export class RoutedNetwork {
  readonly #name: string;
  readonly #net: string;
  readonly #count: number;
  readonly #isIpv6: boolean;
  #silences: string[][] = [];

  /**
   * Makes `count` machines, or throws. Callers derive `name` and `subnet` (1 to 250) from their process id, so that
   * several can run.
   */
  constructor(name: string, subnet: number, count: number, family: 4 | 6 = 4) {
    this.#name = name;
    this.#isIpv6 = family === 6;
    this.#net = this.#isIpv6 ? `fd00:${subnet}` : `10.${subnet}`;
    this.#count = count;
    try {
      this.#make();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  address(machine: number): string {
    return this.#addressAt(machine, 2);
  }

  /** Returns the command that runs another command on this machine. */
  on(machine: number): string[] {
    return ["ip", "netns", "exec", this.#host(machine)];
  }

  /** On new connections, TCP repeats lost bytes only after two minutes, as it does after a long silence. */
  delayRetransmissions(): void {
    for (let machine = 0; machine < this.#count; machine++) {
      const route = ["default", "via", this.#addressAt(machine, 1), "rto_min", "120s"];
      ip("-n", this.#host(machine), "route", "change", ...route);
    }
  }

  /** Drops all packets between the two machines of each pair, in both directions. */
  silence(pairs: readonly (readonly [number, number])[]): void {
    for (const [one, other] of pairs)
      for (const [from, to] of [
        [one, other],
        [other, one],
      ]) {
        const rule = ["from", this.address(from!), "to", this.address(to!), "blackhole"];
        ip("-n", this.#router, "rule", "add", "pref", "100", ...rule);
        this.#silences.push(rule);
      }
    ip("-n", this.#router, "route", "flush", "cache");
  }

  heal(): void {
    for (const rule of this.#silences.splice(0))
      ip("-n", this.#router, "rule", "del", "pref", "100", ...rule);
    ip("-n", this.#router, "route", "flush", "cache");
  }

  close(): void {
    for (let machine = 0; machine < this.#count; machine++)
      spawnSync("ip", ["netns", "del", this.#host(machine)]);
    spawnSync("ip", ["netns", "del", this.#router]);
  }

  get #router(): string {
    return `${this.#name}-router`;
  }

  #host(machine: number): string {
    return `${this.#name}-${machine}`;
  }

  #addressAt(machine: number, host: number): string {
    return this.#isIpv6 ? `${this.#net}:${machine}::${host}` : `${this.#net}.${machine}.${host}`;
  }

  #make(): void {
    const bits = this.#isIpv6 ? 64 : 24;
    const forwarding = this.#isIpv6 ? "ipv6/conf/all/forwarding" : "ipv4/ip_forward";
    // The detection of duplicates would make each address of IPv6 unusable for a second.
    const noDetection = this.#isIpv6 ? "echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad" : "true";
    const router = this.#router;
    ip("netns", "add", router);
    ip("-n", router, "link", "set", "lo", "up");
    ip("netns", "exec", router, "sh", "-c", `echo 1 > /proc/sys/net/${forwarding} && ${noDetection}`);
    for (let machine = 0; machine < this.#count; machine++) {
      const host = this.#host(machine);
      const near = `m${machine}`;
      ip("netns", "add", host);
      if (this.#isIpv6) ip("netns", "exec", host, "sh", "-c", noDetection);
      ip("-n", host, "link", "set", "lo", "up");
      ip("-n", router, "link", "add", near, "type", "veth", "peer", "name", "uplink", "netns", host);
      ip("-n", router, "addr", "add", `${this.#addressAt(machine, 1)}/${bits}`, "dev", near);
      ip("-n", router, "link", "set", near, "up");
      ip("-n", host, "addr", "add", `${this.address(machine)}/${bits}`, "dev", "uplink");
      ip("-n", host, "link", "set", "uplink", "up");
      ip("-n", host, "route", "add", "default", "via", this.#addressAt(machine, 1));
    }
  }
}

function ip(...args: string[]): void {
  const { status, stderr } = spawnSync("ip", args);
  if (status !== 0) throw new Error(`ip ${args.join(" ")}: ${stderr}`);
}
