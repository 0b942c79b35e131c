import type { Result } from "../kv/result.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { Entry } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { isRequest } from "../wire/command-facts.ts";
import type { LogCommand } from "../wire/log-command.ts";
import type { AuditLog } from "./access/audit-log.ts";
import { Authorizer } from "./access/authorizer.ts";
import { type AfterBarrier, ReadBarrier } from "./access/read-barrier.ts";
import type { Caller, ClientConnection } from "./caller.ts";
import type { Forwarding } from "./forwarding.ts";
import { ReadProcessor } from "./read-processor.ts";
import type { RequestContext } from "./request-context.ts";
import { TaggedWrites } from "./tagged-writes.ts";
import { TransactionRequest } from "./transaction-request.ts";
import { Watches } from "./watch/watches.ts";
import { WriteProcessor } from "./write-processor.ts";

/**
 * Answers the requests of clients that read, write or watch keys. Does not depend on the network protocol.
 *
 * - The leader proposes commands. It answers reads after a quorum has confirmed that it still leads.
 * - A follower refuses commands and reads with ErrWrongLeader, unless the request has the option `mayForward`.
 * - With `mayForward`, a follower forwards a command to the leader, but answers a read itself. It first asks the leader for
 *   a read index, and applies the log up to that index.
 * - A transaction that cannot write is a read.
 * - Two kinds of reads need no leader: a stale read, and a read at a revision that this member has already reached.
 */
export class RequestProcessor implements RequestContext {
  readonly writes: WriteProcessor;
  readonly reads: ReadProcessor;
  readonly watches: Watches;
  readonly authorizer: Authorizer;
  readonly forwarder: Forwarding;
  readonly standby: RequestContext["standby"];
  readonly #replica: Replica;
  readonly #tagged: TaggedWrites;
  #barrier: ReadBarrier | undefined;

  constructor(replica: Replica, forwarder: Forwarding, standby: RequestContext["standby"], audit?: AuditLog) {
    const { machine, identity, members } = replica;
    this.#replica = replica;
    this.forwarder = forwarder;
    this.standby = standby;
    const isJoining = (): boolean => identity.state === "joined" && !members.hasAppliedOwnMembership;
    this.authorizer = new Authorizer(machine.users, audit, isJoining, replica.config.secure);
    this.writes = new WriteProcessor(replica, this);
    this.#tagged = new TaggedWrites(replica, this.writes);
    this.reads = new ReadProcessor(replica, this, this.writes);
    this.watches = new Watches(replica, this);
  }

  get inFlightCount(): number {
    return this.writes.count + this.reads.count + this.forwarder.count;
  }

  /**
   * Proposes a client's command, and answers when it is applied. A node that does not lead forwards the command if
   * `caller.mayForward` is set, and otherwise refuses it.
   *
   * `bytes` is the encoded command, a view into the receive buffer `chunk`. If `chunk` is much larger, the command is
   * copied, so that the log entry does not keep the whole buffer in memory.
   */
  propose(caller: Caller, command: LogCommand, bytes: Bytes, chunk: Bytes): void {
    if (!isRequest(command))
      return caller.refused("NoKeyValue", `Clients cannot propose a ${command.type} command`);
    if (command.type === "transaction" && this.writes.isRead(command, bytes))
      return this.reads.read(new TransactionRequest(caller, command, bytes, chunk));
    this.writes.propose(caller, command, bytes, chunk);
  }

  /** Like `propose`, for a command that this member has encoded. A change of the leader does not fail it. */
  proposeOwn(caller: Caller, command: LogCommand, bytes: Bytes): void {
    const isRead = command.type === "transaction" && this.writes.isRead(command, bytes);
    if (!isRead && isRequest(command) && this.#tagged.accepts(command))
      this.#tagged.propose(caller, command, bytes);
    else this.propose(caller, command, bytes, bytes);
  }

  applied(entry: Entry, result: Result): void {
    this.writes.applied(entry, result);
    this.#tagged.applied(entry, result);
  }

  /** Calls `run(true)` once this node has caught up with the leader, or `run(false)` if that fails. See `ReadBarrier`. */
  afterBarrier(run: AfterBarrier): void {
    this.#barrier ??= new ReadBarrier();
    this.#barrier.waiting.push(run);
    this.#replica.driver.schedule();
  }

  /** Resumes the reads and watches of a connection that was paused by backpressure. Called when its send buffer drains. */
  hasRoomAgain(source: ClientConnection): void {
    this.reads.ready.hasRoomAgain(source);
    this.watches.hasRoomAgain(source);
    if (this.reads.ready.count > 0) this.#replica.driver.schedule();
  }

  /** Drops the reads and the watches of a closed connection. */
  left(source: ClientConnection): void {
    this.reads.ready.left(source);
    this.watches.left(source);
  }

  iterationBegins(): void {
    const barrier = this.#barrier;
    this.#barrier = undefined;
    if (barrier !== undefined) this.reads.read(barrier);
    this.writes.iterationBegins();
    this.reads.iterationBegins();
  }

  iterationEnds(): void {
    this.watches.iterationEnds();
    this.writes.iterationEnds();
    this.#tagged.iterationEnds();
    this.reads.iterationEnds();
  }

  tick(): void {
    this.watches.tick();
    const nowMs = this.#replica.clock.monotonicMs();
    this.writes.tick(nowMs);
    this.#tagged.tick(nowMs);
    this.reads.tick(nowMs);
  }

  lostLeadership(): void {
    this.writes.lostLeadership();
    this.reads.lostLeadership();
  }

  stop(): void {
    this.watches.stop();
    this.#tagged.stop();
    this.lostLeadership();
  }
}
