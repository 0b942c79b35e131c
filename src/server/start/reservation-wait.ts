import type { Address } from "../../address/address.ts";
import type { Clock } from "../../env/clock.ts";
import type { Net } from "../../env/net/net.ts";
import { Scope, Task } from "../../env/tasks/scope.ts";
import { ByteReader, DecodeError } from "../../lib/codec.ts";
import type { Identity } from "../../replica/datadir/identity.ts";
import type { Profile } from "../../replica/members/profile.ts";
import { ClientEnd } from "../../rpc/client-end.ts";
import { makeHello, noId } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import { mayAwait } from "./formation-answers.ts";
import { decodeFormReply, encodeFormRequest, unknownAddresses } from "./formation-messages.ts";

export interface ReservationWaitOptions {
  readonly env: { readonly clock: Clock; readonly net: Net };
  /** The identity of the removed node. */
  readonly identity: Identity;
  readonly profile: Profile;
  /** The peer addresses of the servers that may be members. */
  readonly others: readonly Address[];
  /** Called at most once, and never after `stop`. */
  readonly reserved: () => void;
}

const askEveryMs = 500;
const askTimeoutMs = 1000;

/**
 * Polls the servers until a member of the removed node's cluster lists a reservation for this server. It sends the request
 * of a formation, which proposes nothing.
 */
export class ReservationWait {
  readonly #options: ReservationWaitOptions;
  readonly #scope: Scope;
  readonly #ends: readonly ClientEnd[];

  constructor(options: ReservationWaitOptions) {
    const { env, identity, others } = options;
    this.#options = options;
    this.#scope = new Scope(env.clock);
    const hello = makeHello({ clusterId: noId, nodeId: identity.nodeId, role: "peer", purpose: "form" });
    this.#ends = others.map((address) => new ClientEnd(env, address, hello));
    new Task(this.#scope, () => this.#round().then(() => askEveryMs)).run();
  }

  stop(): void {
    this.#scope.close();
    for (const end of this.#ends) void end.close();
  }

  async #round(): Promise<void> {
    const answers = await Promise.all(this.#ends.map((end) => this.#isReservedAt(end)));
    if (this.#scope.isClosed || !answers.includes(true)) return;
    this.stop();
    this.#options.reserved();
  }

  async #isReservedAt(end: ClientEnd): Promise<boolean> {
    const { identity, profile } = this.#options;
    // No server has an empty list, so no server that is forming a cluster counts this one as a founder.
    const request = {
      place: identity.place,
      nodeId: identity.nodeId,
      servers: "",
      backup: "",
      prepare: undefined,
    };
    const result = await end.call(method.form, (body) => encodeFormRequest(body, request), askTimeoutMs);
    if (!result.ok) return false;
    try {
      const reply = decodeFormReply(new ByteReader(result.body));
      // After a restore or a quorum recovery, this directory may be the last copy of the earlier cluster.
      if (reply.clusterId !== identity.clusterId) return false;
      return reply.reserved !== unknownAddresses && mayAwait(reply, profile);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return false;
    }
  }
}
