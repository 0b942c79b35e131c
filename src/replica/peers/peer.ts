import { type Address, formatAddress, parseAddress } from "../../address/address.ts";
import type { Clock } from "../../env/clock.ts";
import type { Net } from "../../env/net/net.ts";
import { assert } from "../../lib/assert.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import { Histogram } from "../../lib/histogram.ts";
import type { NodeId, RaftMessage, Randomness } from "../../raft/types.ts";
import { ClientEnd, type DialFailure } from "../../rpc/client-end.ts";
import type { Connection } from "../../rpc/connection.ts";
import type { Frame } from "../../rpc/frame.ts";
import { type HelloReply, makeHello, type ProcessStart } from "../../rpc/hello.ts";
import type { LinkHealth, LinkVerdict } from "../../rpc/link-health.ts";
import type { CallFailure, CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import type { Traffic } from "../../rpc/traffic.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { titleOf } from "../members/profile.ts";
import { windowBytesMax } from "../replica-limits.ts";
import { ExitDetector } from "./exit-detector.ts";
import { carriesEntries, encodeMessage, type PeerPurpose, purposeOf, raftMethods } from "./raft-messages.ts";

/** What the layers above may know of a connection: its verdict, and counters by which they time their own deadlines. */
export interface BulkConnection extends Pick<Connection, "ping"> {
  readonly health: Readonly<Pick<LinkHealth, "verdict" | "readCount" | "entries">>;
}

export interface PeerOptions {
  readonly env: { readonly clock: Clock; readonly net: Net };
  readonly clusterId: string;
  readonly nodeId: NodeId;
  /**
   * `host:port` where peers reach this node. Sent in each handshake, so that even a peer that does not know this node yet
   * can dial back.
   */
  readonly address?: string;
  /** `host:port` where clients reach this node. Sent in each handshake if it differs from `address`. */
  readonly clientAddress?: string;
  /**
   * Identifies this start of the node's process. Also contains the term and the last log index that the process found on
   * disk at startup. The node sends this in each handshake. Peers use it to detect that the data directory was replaced by
   * an older copy.
   */
  readonly start?: ProcessStart;
  /** See `Hello.memberAt`. */
  readonly memberAt?: () => number | undefined;
  /** The highest feature level that this node supports. The default is 1. */
  readonly level?: FeatureLevel;
  readonly chance: Randomness;
  readonly log: (line: string) => void;
  /** How the log line about a new connection begins. */
  readonly connectedText?: string;
  /**
   * Called for each message that the peer sends on a connection that this node has dialled. The callback throws a
   * DecodeError if the message is invalid.
   */
  readonly message?: (from: NodeId, bootId: string, frame: Frame) => void;
  /**
   * Called when this node has dialled the peer, and the peer has accepted the handshake. Return true to use the connection,
   * or false to close it. Default: true.
   */
  readonly met?: (nodeId: NodeId, reply: HelloReply) => boolean;
  /**
   * Whether the peer's process has passed the checks for a copied or rolled-back data directory (admission.ts). Only then
   * does this node send Raft messages to it. Default: true.
   */
  readonly isAdmitted?: (nodeId: NodeId, bootId: string) => boolean;
  /**
   * Called when a peer refuses this node, because this node's data directory is a copy or was rolled back.
   *
   * Normally this node stops only when a majority of the voters refuses it. If `isFinal` is true, one voter is enough.
   * `isFinal` means that the peer is the leader and has committed an entry in its term.
   */
  readonly refusedBy?: (nodeId: NodeId, isFinal: boolean, text: string) => void;
  /**
   * Called soon after a connection is lost, if the peer's process has certainly exited: nothing listens at the address, or
   * another node answers there. A reset or silence is no proof, because a network failure looks the same.
   *
   * Called at most once per lost connection, and never from inside a method of `Peers`.
   */
  readonly gone?: (nodeId: NodeId, address: string) => void;
  /**
   * Called when this node has dialled `address` and has not found `nodeId` there. `found` is the node that answered instead,
   * if any. Never called while a method of `Peers` runs.
   */
  readonly missed?: (nodeId: NodeId, address: string, found: NodeId | undefined) => void;
  /**
   * Called when a peer refuses this node's connection and says that this node was removed from the cluster. This node keeps
   * trying to connect, so the callback may be called again. It is never called from inside a method of `Peers`.
   */
  readonly removed?: (text: string) => void;
  /**
   * Called when the peer refuses a connection because this node's software is too old for the cluster's feature level. This
   * node keeps dialling, so the call may repeat. Never called from inside a method of `Peers`.
   */
  readonly tooOld?: (text: string) => void;
}

/**
 * The two outgoing connections to one peer: `bulk` for log entries and requests, `control` for the other messages. When
 * the peer moves, a new `Peer` object replaces this one. Therefore an answer from the old address is never taken for an
 * answer from the new one.
 */
export class Peer {
  /** `host:port` of the peer. */
  readonly address: string;
  /** The round-trip times to this peer, measured by pings on the control connection. */
  readonly roundTrips = Histogram.withDoublingTwin(0.1, 16);
  /** The number of Raft messages for this peer that no connection could take. */
  failedSends = 0;
  readonly #traffic: Traffic;
  readonly #nodeId: NodeId;
  readonly #name: string;
  readonly #options: PeerOptions;
  readonly #ends: Record<PeerPurpose, ClientEnd>;
  /** For each connection, whether the handshake confirmed the expected node id. No message is sent before that. */
  readonly #isVerified: Record<PeerPurpose, boolean> = { control: false, bulk: false };
  /** For each connection, the boot id of the peer. The peer picks a new random boot id each time its process starts. */
  readonly #boots: Record<PeerPurpose, string> = { control: "", bulk: "" };
  readonly #exitDetector: ExitDetector;
  /** The last log line about this peer. The same line is not written twice in a row. */
  #told = "";

  /** `name` is the peer's configured name, for log lines. */
  constructor(options: PeerOptions, traffic: Traffic, nodeId: NodeId, address: string, name?: string) {
    this.address = address;
    this.#traffic = traffic;
    const parsed = parseAddress(address);
    assert(parsed !== undefined, "the address of a member can be parsed");
    this.#nodeId = nodeId;
    this.#name = titleOf({ address: formatAddress(parsed), name });
    this.#options = options;
    this.#exitDetector = new ExitDetector(options.env.clock, nodeId);
    this.#ends = { control: this.#dial("control", parsed), bulk: this.#dial("bulk", parsed) };
  }

  send(message: RaftMessage): boolean {
    const purpose = purposeOf(message);
    if (!this.#mayUse(purpose)) return false;
    const body = this.#ends[purpose].beginMessage(raftMethods[message.kind]);
    if (body === undefined) return false;
    encodeMessage(body, message);
    this.#ends[purpose].endMessage();
    if (carriesEntries(message)) this.#ends.bulk.connection?.health.entriesQueued();
    return true;
  }

  /** The connection for entries and requests, if it may be used. */
  get bulk(): BulkConnection | undefined {
    return this.#mayUse("bulk") ? this.#ends.bulk.connection : undefined;
  }

  /** Returns the verdict on the connection that would carry this message, if there is one. */
  verdictFor(message: RaftMessage): LinkVerdict | undefined {
    return this.#ends[purposeOf(message)].connection?.health.verdict;
  }

  /** See `ClientEnd.hasStalled`. It chooses the words of a report, and decides nothing. */
  get hasStalled(): boolean {
    return this.#ends.bulk.hasStalled;
  }

  /** Only a follower probes, because a leader's entries must not wait. It probes a former leader too. */
  probe(isFollower: boolean): void {
    if (this.#mayUse("bulk")) this.#ends.bulk.checkProbe(isFollower);
  }

  isConnected(message: RaftMessage): boolean {
    return this.#mayUse(purposeOf(message));
  }

  /**
   * Whether this node has an outgoing connection to the peer's process that `bootId` identifies. Checks only the `control`
   * connection, not the separate connection for log entries.
   */
  isDialled(bootId: string): boolean {
    return this.#isVerified.control && this.#boots.control === bootId;
  }

  /**
   * Sends a message at once to the peer process `bootId`. Returns false if it is not connected, or the send queue is full.
   * Unlike Raft messages, this message is sent even if the peer has not passed the check of its data directory
   * (admission.ts).
   */
  tellProcess(bootId: string, method: number, write: (body: ByteWriter) => void): boolean {
    if (!this.isDialled(bootId) || !this.#ends.control.send(method, write)) return false;
    this.#ends.control.flush();
    return true;
  }

  /**
   * Closes each established connection for which `matches(bootId)` is true. `bootId` identifies the peer's process on that
   * connection. `text` is the reason for closing.
   */
  hangUp(matches: (bootId: string) => boolean, text: string): void {
    for (const purpose of ["control", "bulk"] as const) {
      if (!this.#isVerified[purpose] || !matches(this.#boots[purpose])) continue;
      this.#isVerified[purpose] = false;
      this.#ends[purpose].disconnect(text);
    }
  }

  /** Whether the control connection is established, and its handshake has confirmed the peer's node id. */
  get isMet(): boolean {
    return this.#isVerified.control;
  }

  /** Whether the peer is connected and responsive. Unlike `isMet`, false if the connection is open but has gone silent. */
  get isReachable(): boolean {
    return this.isMet && this.#ends.control.isReady;
  }

  /**
   * Called when the peer has connected to this node. This proves that its process runs, so stop checking whether it has
   * exited.
   */
  peerConnected(): void {
    this.#exitDetector.peerConnected();
  }

  /** Like `call()`, but passes the result to `call.resolve` and returns no promise. */
  request(call: PendingCall): void {
    if (this.#mayUse("bulk")) return this.#ends.bulk.request(call);
    call.resolve(notConnected(`Cannot ask ${this.#name}: node ${this.#nodeId} is not connected`));
  }

  call(method: number, write: (body: ByteWriter) => void, timeoutMs: number): Promise<CallResult> {
    if (this.#mayUse("bulk")) return this.#ends.bulk.call(method, write, timeoutMs);
    // There is no connection to an admitted process of the peer. Fail the request instead of queueing it, because the next
    // connection to this address may reach a different node.
    const text = `Cannot call ${this.#name}: node ${this.#nodeId} is not connected`;
    return Promise.resolve(notConnected(text));
  }

  abandonLeaderCalls(): void {
    this.#ends.bulk.abandonLeaderCalls();
  }

  flush(): void {
    this.#ends.control.flush();
    this.#ends.bulk.flush();
  }

  /** Sends the queued messages, and resolves when both connections are closed. No callback is called after that. */
  async close(): Promise<void> {
    this.#isVerified.control = false;
    this.#isVerified.bulk = false;
    await Promise.all([this.#ends.control.close(), this.#ends.bulk.close()]);
  }

  #mayUse(purpose: PeerPurpose): boolean {
    return (
      this.#isVerified[purpose] && (this.#options.isAdmitted?.(this.#nodeId, this.#boots[purpose]) ?? true)
    );
  }

  #dial(purpose: PeerPurpose, address: Address): ClientEnd {
    const { env, chance, clusterId, nodeId, address: own, clientAddress, start, level = 1 } = this.#options;
    const fields = {
      ...(own && { address: own }),
      ...(clientAddress !== own && clientAddress && { clientAddress }),
      ...(start && { start }),
      ...(level > 1 && { level }),
    };
    const { memberAt } = this.#options;
    const hello = {
      ...makeHello({ clusterId, nodeId, role: "peer", purpose, ...fields }),
      get memberAt() {
        return memberAt?.();
      },
      get hasStalled() {
        return end.hasStalled;
      },
    };
    const end: ClientEnd = new ClientEnd(env, address, hello, {
      keepConnected: { chance },
      outputKeptBytesMax: windowBytesMax,
      onFrame: (frame) => {
        if (this.#isVerified[purpose]) this.#options.message?.(this.#nodeId, this.#boots[purpose], frame);
      },
      onConnected: (reply) => this.#connected(purpose, reply),
      onLost: (text, wasSilent) => this.#lost(purpose, text, wasSilent),
      onDialFailed: (failure) => this.#failed(purpose, failure),
    });
    return end;
  }

  #connected(purpose: PeerPurpose, reply: HelloReply): void {
    this.#ends[purpose].measure(this.#traffic, purpose === "control" ? this.roundTrips : undefined);
    const isGone = purpose === "control" && this.#exitDetector.hasExited({ kind: "answer", reply });
    if (reply.nodeId === this.#nodeId) {
      this.#boots[purpose] = reply.bootId;
      this.#isVerified[purpose] = this.#options.met?.(this.#nodeId, reply) ?? true;
      if (!this.#isVerified[purpose]) this.#ends[purpose].disconnect("its process is refused");
      else if (this.#isVerified.control && this.#isVerified.bulk)
        this.#tell(`${this.#options.connectedText ?? "connected to"} ${this.#name}`);
    } else {
      this.#tell(
        `Cannot use ${this.#name}: node ${reply.nodeId} answers there, ${this.#nodeId} was expected`,
      );
      this.#ends[purpose].disconnect("another node answers there");
      if (purpose === "control") this.#options.missed?.(this.#nodeId, this.address, reply.nodeId as NodeId);
    }
    if (isGone) this.#options.gone?.(this.#nodeId, this.address);
  }

  #lost(purpose: PeerPurpose, text: string, wasSilent: boolean): void {
    // Ignore the loss of a connection on which the peer's identity was not verified: such a connection was never in use.
    if (!this.#isVerified[purpose]) return;
    this.#isVerified[purpose] = false;
    // Start the exit detector: it uses the next attempts to reconnect to find out whether the peer's process has exited. Do
    // not start it if the peer only stopped answering (`wasSilent`), because the cause may be a network partition.
    if (purpose === "control" && !wasSilent) this.#exitDetector.lost();
    // Each lost probe replaces the connection.
    if (!wasSilent || !this.#ends[purpose].hasStalled) this.#tell(text);
  }

  #failed(purpose: PeerPurpose, failure: DialFailure): void {
    const isGone = purpose === "control" && this.#exitDetector.hasExited(failure);
    const { reply } = failure;
    this.#tell(failure.text);
    // The dial failed, so the peer may have moved: report that it was not found at this address. There are two exceptions.
    // If the peer itself replied, the address is right. If the connection closed before any reply ("hang-up"), it is unknown
    // who is at the address.
    if (purpose === "control" && reply?.nodeId !== this.#nodeId && failure.kind !== "hang-up")
      this.#options.missed?.(this.#nodeId, this.address, reply?.nodeId as NodeId | undefined);
    if (isGone) this.#options.gone?.(this.#nodeId, this.address);
    // Act on a refusal only if it comes from a node of this cluster.
    if (reply?.clusterId !== this.#options.clusterId) return;
    if (reply.code === "removed") this.#options.removed?.(failure.text);
    else if (reply.code === "level" && reply.nodeId === this.#nodeId) this.#options.tooOld?.(failure.text);
    else if ((reply.code === "boot" || reply.code === "condemned") && reply.nodeId === this.#nodeId)
      this.#options.refusedBy?.(this.#nodeId, reply.code === "condemned", reply.text);
  }

  #tell(line: string): void {
    if (line === this.#told) return;
    this.#told = line;
    this.#options.log(line);
  }
}

/** Builds the result of a request that could not be sent because the peer is not connected. `text` is the error message. */
export function notConnected(text: string): CallFailure {
  return { ok: false, reason: "unreachable", wasSent: false, text };
}
