import { type Address, canonicalHost, formatAddress, isIp, isLocalhost } from "../../address/address.ts";
import { KvraftError } from "../../lib/error.ts";
import { hasAddress } from "./bun-acceptor.ts";
import { loopback } from "./host-names.ts";
import type { OwnNames } from "./net.ts";
import { type Lookup, lookUpAddresses } from "./resolver.ts";
import { askSystem, orElse } from "./system-resolver.ts";

/**
 * The addresses that this machine has for a server's own host names. They come from the resolver that dials, so a name leads
 * to the server that listens on it. Bun would ask the system, and listen on only one address, preferably of IPv6.
 */
export class BunOwnNames implements OwnNames {
  readonly #addresses = new Map<string, readonly string[]>();
  #ports: readonly Address[] = [];

  async lookUp(ports: readonly Address[], hosts: readonly string[]): Promise<void> {
    this.#ports = ports;
    const names = new Set([...ports.map(({ host }) => host), ...hosts]);
    const find = async (name: string): Promise<void> => void this.#addresses.set(name, await findOwn(name));
    await Promise.all([...names].filter((name) => !isIp(name) && !isLocalhost(name)).map(find));
  }

  addressesOf(address: Address): readonly string[] {
    return this.#addressesOfHost(address.host).filter((ip) => this.#takerOf(ip, address) === undefined);
  }

  /** Throws a KvraftError if the server's other listeners have taken all IP addresses of `address`. */
  checkHasAddress(address: Address): void {
    const [ip] = this.#addressesOfHost(address.host);
    if (ip === undefined || this.addressesOf(address).length > 0) return;
    throw new KvraftError(
      "IO_ERROR",
      `Cannot listen on ${formatAddress(address)}: this server also listens on ` +
        `${formatAddress(this.#takerOf(ip, address)!)}, and both have the address ${ip}; leave one of them out`,
    );
  }

  /**
   * A list such as `localhost:2379, [::1]:2379` names an IP address twice. It goes to the listener that has the fewest
   * addresses, and then to the first. Returns that listener, unless it is `address`.
   */
  #takerOf(ip: string, address: Address): Address | undefined {
    const rank = ({ host }: Address): number => this.#addressesOfHost(host).length;
    const isOwn = (other: Address): boolean => formatAddress(other) === formatAddress(address);
    const rivals = this.#ports.filter(
      ({ host, port }) => port === address.port && this.#addressesOfHost(host).includes(ip),
    );
    const [taker] = rivals.sort((a, b) => rank(a) - rank(b));
    return address.port !== 0 && rivals.some(isOwn) && !isOwn(taker!) ? taker : undefined;
  }

  /** The lookup of a server's dials. For a peer on this machine, it falls back on what the system has said at the start. */
  readonly lookUpPeer = (host: string): Lookup =>
    orElse(lookUpAddresses(host), () => ({
      addresses: Promise.resolve(this.#addresses.get(host) ?? []),
      cancel: () => {},
    }));

  #addressesOfHost(host: string): readonly string[] {
    if (isIp(host)) return [canonicalHost(host)];
    return (isLocalhost(host) ? loopback.filter(hasAddress) : (this.#addresses.get(host) ?? [])).map(
      canonicalHost,
    );
  }
}

/** Returns the addresses of `name` that this machine has. If it has none, returns those of other machines, for the error. */
async function findOwn(name: string): Promise<readonly string[]> {
  const listed = await lookUpAddresses(name).addresses.catch(() => []);
  const all = listed.some(hasAddress) ? listed : [...listed, ...(await askSystem(name).addresses)];
  const own = all.filter(hasAddress);
  return [...new Set(own.length > 0 ? own : all)];
}
