import { type Address, formatAddress, parseFindableAddress } from "../../address/address.ts";
import type { ConditionDetails } from "../../api/conditions.ts";
import type { Clock } from "../../env/clock.ts";
import { returnToCluster } from "../../lib/advice.ts";
import { type Hello, noId } from "../../rpc/hello.ts";
import type { Replica } from "../replica.ts";

/** Members dial a missing member about once a second. After this many ms without a dial, they have stopped. */
const diallingEndsMs = 5_000;

/** The cluster of a member that has dialled, and that member's address for clients. */
interface Dialler {
  readonly clusterId: string;
  readonly address: Address;
}

/**
 * The dials of another cluster that takes this server for its member. Most likely the server has lost its data directory,
 * and its configuration lists only itself, so it could not find that cluster.
 */
export class ForeignDials {
  readonly #clock: Clock;
  #last: (Dialler & { readonly atMs: number }) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  #dialler(): Dialler | undefined {
    return this.#last && this.#clock.monotonicMs() - this.#last.atMs < diallingEndsMs
      ? this.#last
      : undefined;
  }

  /** Returns the sender of the hello if it is a member of another cluster than `own`. */
  hears(
    { purpose, clusterId, address = "", clientAddress = address }: Hello,
    own: string,
  ): Dialler | undefined {
    const found = purpose === "control" ? parseFindableAddress(clientAddress) : undefined;
    if (found === undefined || clusterId === noId || clusterId === own) return undefined;
    this.#last = { clusterId, address: found, atMs: this.#clock.monotonicMs() };
    return this.#last;
  }

  /** Whether the node must refuse clients. Only a cluster of one that never had a write does, because it loses nothing. */
  isYieldedTo({ config, identity, members, machine }: Replica): boolean {
    const dialler = this.#dialler();
    if (dialler === undefined || dialler.clusterId === identity.clusterId) return false;
    // A secure cluster adds one user and enables authentication by itself.
    const hasUsers = machine.users.meta.isEnabled && machine.users.byName.size > (config.secure ? 1 : 0);
    const hasData = machine.revision > 1 || machine.leases.size > 0 || hasUsers;
    return members.inForce.list.length === 1 && !hasData && !config.etcd?.dialect;
  }

  conditionOf({ identity }: Replica, yields: boolean): ConditionDetails | undefined {
    const { clusterId, address } = this.#dialler() ?? {};
    if (address === undefined || clusterId === identity.clusterId) return undefined;
    const member = formatAddress(address);
    const dials = `${member} of cluster ${clusterId} dials this server as its member`;
    return yields
      ? {
          message: `${dials}, but this server has begun an empty cluster of its own, and refuses clients`,
          remedy: returnToCluster(member),
        }
      : {
          message: `${dials}, but this server belongs to cluster ${identity.clusterId}`,
          severity: "warning",
        };
  }
}
