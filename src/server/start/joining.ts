import { type Address, formatAddress, parseAddress } from "../../address/address.ts";
import { type AdminCall, askOnce } from "../../api/call.ts";
import type { Failure } from "../../api/call-reply.ts";
import type { Join, Rejoin } from "../../api/calls/members.ts";
import type { Clock } from "../../env/clock.ts";
import { Scope, Task } from "../../env/tasks/scope.ts";
import { etcdLines } from "../../lib/advice.ts";
import { KvraftError, NodeRemoved } from "../../lib/error.ts";
import type { NodeId } from "../../raft/types.ts";
import { joinAddressOf, type OwnServer, profileOf } from "../../replica/members/profile.ts";
import { ClientEnd } from "../../rpc/client-end.ts";
import { type SecuredDialer, withCredentials } from "../../rpc/dial-credentials.ts";
import { makeHello, noId } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { JoinErrors } from "./join-errors.ts";

export interface JoiningOptions {
  readonly env: { readonly clock: Clock; readonly net: SecuredDialer };
  /**
   * Returns the addresses of servers in the cluster. This node sends its join request to one after the other, until it finds
   * the leader. The first call must return at least one address.
   */
  readonly via: () => readonly Address[];
  /** The id of the cluster to join. If it is undefined, this node joins whichever cluster answers. */
  readonly clusterId?: string;
  readonly nodeId: NodeId;
  /** The addresses and the name of this node, from its configuration. */
  readonly address: OwnServer;
  /** The highest feature level that this node supports (see kv/DESIGN.md). */
  readonly level: FeatureLevel;
  readonly log: (line: string) => void;
  /** Present if the server claims the place of its earlier member. */
  readonly rejoin?: Rejoin | undefined;
  /** If true, the server joins only if a member is reserved for it. */
  readonly needsReservation?: boolean;
  /** The errors of earlier attempts to join, so that they are not logged again. */
  readonly errors?: JoinErrors;
}

/** The delay before an unsuccessful join request is retried, in ms. */
export const joinRetryMs = 500;
/** The timeout of one join request, in ms. A change of the members needs a majority, and takes a few round trips. */
const askTimeoutMs = 5_000;

/**
 * Asks a cluster's leader to add this server as a learner, or to update its address if it is already a member. The request
 * is idempotent, and is retried until it succeeds or is refused permanently. The call `approval` is sent likewise.
 */
export class Joining<Joined> {
  readonly #call: AdminCall<Join, Joined>;
  readonly #options: JoiningOptions;
  readonly #done = Promise.withResolvers<Joined>();
  /** The address of the server to which this node currently sends its join request. */
  #asked: Address;
  #end: ClientEnd;
  /**
   * True while this node asks a server for the address of its peer port. A node with a cluster key or a peer certificate
   * must send its join request to that port, but at first it knows only the client port.
   */
  #isLocating = false;
  /**
   * The member addresses that this node has learned from a server. It sends its join request to them too, because the
   * servers that it knew at first (`options.via`) may be down.
   */
  #learned: readonly Address[] = [];
  /** The index of the server that `#nextServer` chose last, among the known servers. */
  #at = 0;
  readonly #scope: Scope;
  readonly errors: JoinErrors;

  constructor(call: AdminCall<Join, Joined>, options: JoiningOptions) {
    this.#call = call;
    this.#options = options;
    this.#scope = new Scope(options.env.clock);
    this.errors = options.errors ?? new JoinErrors();
    this.#asked = options.via()[0]!;
    this.#end = this.#endAt(this.#asked);
  }

  /** Rejects with a KvraftError when the cluster refuses this node for good. */
  run(): Promise<Joined> {
    new Task(this.#scope, () => this.#ask().then(() => joinRetryMs)).run();
    return this.#done.promise;
  }

  /** Stops sending requests and closes the connection. Does not settle the promise that `run` returned. */
  stop(): void {
    this.#scope.close();
    void this.#end.close();
  }

  async #ask(): Promise<void> {
    const { nodeId, address, level, rejoin, needsReservation = false } = this.#options;
    const request = { nodeId, ...profileOf(address, level), ...(rejoin && { rejoin }), needsReservation };
    const end = this.#end;
    const reply = await askOnce(end, this.#call, request, askTimeoutMs);
    if (this.#scope.isClosed) return;
    if (end !== this.#end) return this.#ask(); // The port for peers is known now.
    if (reply.kind === "failure" && reply.code === "Unreachable") this.#failed(reply.text);
    else if (this.#isLocating) this.#failed("it has answered without proof that it is a member");
    else if (reply.kind === "failure") this.#refused(reply);
    else {
      this.stop();
      this.#done.resolve(reply.payload);
    }
  }

  /**
   * Called when a join request got no reply. Switches to the next server, because the one just tried may never come back.
   */
  #failed(text: string): void {
    this.#tell(text);
    this.#follow(undefined);
  }

  #refused({ code, leader, retryable, text, reason }: Failure): void {
    if (!retryable) {
      const message = `Cannot join the cluster: ${text}`;
      this.stop();
      if (reason === "removed")
        return this.#done.reject(new NodeRemoved(`${message} (${etcdLines.removed})`));
      return this.#done.reject(new KvraftError(code === "ErrLevel" ? "LEVEL" : "IDENTITY", message));
    }
    this.#tell(text, true);
    // After ErrWrongLeader, switch to another server. Any other refusal comes from the leader, so the retry goes to the same
    // server.
    if (code === "ErrWrongLeader") this.#follow(leader);
  }

  /**
   * Chooses the server for the next join request. That is the leader, if the last reply gave its address (`named`).
   * Otherwise it is the next known server.
   */
  #follow(named: Address | undefined): void {
    const { servers } = this.#end;
    if (servers !== "" && !this.#isLocating && this.#options.address.peerUrls === undefined)
      this.#learned = servers.split(" ").flatMap((server) => parseAddress(server) ?? []);
    // Ignore a redirect to the address that was just asked. This can happen if a follower now runs at the leader's old
    // address: the follower then names its own address as the leader's.
    const asked = formatAddress(this.#asked);
    const own = this.#options.address;
    const isUseless = (address: Address) =>
      formatAddress(address) === asked ||
      (this.#call.id === method.approval &&
        formatAddress(address) === formatAddress(joinAddressOf(own, own)));
    const leader = named !== undefined && !isUseless(named) ? named : undefined;
    const next = leader ?? this.#nextServer();
    if (formatAddress(next) === asked && this.#options.env.net.credentials === undefined) return;
    this.#asked = next;
    void this.#end.close();
    this.#end = this.#endAt(next);
  }

  /**
   * Returns the next server to send the join request to, round-robin: first the servers in `options.via`, then the members
   * whose addresses this node has learned from a server.
   */
  #nextServer(): Address {
    const own = formatAddress(this.#options.address);
    const known = new Map(this.#options.via().map((server) => [formatAddress(server), server]));
    for (const server of this.#learned)
      if (formatAddress(server) !== own) known.set(formatAddress(server), server);
    if (known.size === 0) return this.#asked;
    this.#at = (this.#at + 1) % known.size;
    return [...known.values()][this.#at]!;
  }

  /**
   * Returns a connection to `address`, for joining the cluster. A node with peer URLs is given peer addresses.
   *
   * If this node has neither a cluster key nor a peer certificate, it sends its join request on that connection.
   *
   * If it has one of them, it must join through the server's port for peers. The returned connection then only asks the
   * server for that port, without authentication. When the answer arrives, `#end` is replaced by an authenticated connection
   * to that port.
   */
  #endAt(address: Address): ClientEnd {
    const { env, clusterId = noId } = this.#options;
    const hello = makeHello({ clusterId, nodeId: noId, role: "client", purpose: "client" });
    const asPeer = { ...hello, role: "peer", purpose: "join" } as const;
    if (this.#options.address.peerUrls !== undefined) return new ClientEnd(env, address, asPeer);
    if (env.net.credentials === undefined) return new ClientEnd(env, address, hello);
    this.#isLocating = true;
    const plain = { clock: env.clock, net: withCredentials(env.net, undefined) };
    return new ClientEnd(
      plain,
      address,
      { ...hello, clusterId: noId, role: "peer", purpose: "locate" },
      {
        onDialFailed: ({ reply }) => {
          if (reply === undefined) return;
          void this.#end.close();
          this.#isLocating = false;
          this.#end = new ClientEnd(env, parseAddress(reply.leader) ?? address, asPeer);
        },
      },
    );
  }

  #tell(line: string, isAnswer = false): void {
    const asked = formatAddress(this.#asked);
    if (!this.errors.note(asked, line, isAnswer)) return;
    const aim =
      this.#call.id === method.approval ? "for approval to set the data directory aside," : "to join";
    this.#options.log(`waiting ${aim} through ${asked}: ${line}`);
  }
}
