import { formatAddress, placeOf } from "../../address/address.ts";
import { Scope } from "../../env/tasks/scope.ts";
import type { CallGate } from "../../rpc/call-gate.ts";
import type { ClientEnd, ClientEndEnv } from "../../rpc/client-end.ts";
import type { ExpectedCluster } from "../../rpc/expected-cluster.ts";
import { type HelloReply, noId } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import { newClientEnd } from "../client-ends.ts";

const greetMsMax = 300;
/** These calls diagnose, so they must work among two clusters. A login only follows a call that has passed the check. */
const unchecked: ReadonlySet<number> = new Set([method.status, method.members, method.login]);

interface CheckedClient {
  readonly env: ClientEndEnv;
  readonly scope: Scope;
  readonly timeoutMs: number;
  readonly cluster: ExpectedCluster;
  /** All connections that the check guards. */
  readonly ends: readonly ClientEnd[];
}

/**
 * Keeps a client that was given several addresses from choosing between two clusters. If it first reaches a cluster of one
 * member, it greets the other addresses before its first request. A greeting has no password.
 */
export class ClusterCheck {
  readonly #client: CheckedClient;
  readonly #given: readonly ClientEnd[];
  /** The check passes once for the client's life, so only a client that ends soon may shorten it. */
  readonly #endsSoon: boolean;
  /** The addresses whose greeting has had no answer yet. */
  readonly #silent = new Set<string>();
  /** The connections whose calls wait for the greetings. */
  readonly #held = new Set<ClientEnd>();
  #hasPassed = false;

  constructor(client: CheckedClient, given: readonly ClientEnd[], endsSoon: boolean) {
    this.#client = client;
    this.#given = given;
    this.#endsSoon = endsSoon;
  }

  /** Why calls wait at present, for the error of a call that times out. */
  get delay(): string | undefined {
    if (this.#held.size === 0) return undefined;
    return (
      `${[...this.#silent].join(", ")} did not answer in time; the first call to a cluster of one waits up to ` +
      `${greetMsMax} ms for the other addresses, which may lead to a second cluster; give a longer timeout, ` +
      "fewer addresses, or the setting clusterId"
    );
  }

  /** Puts the check before the gate that the connection has. */
  guard(end: ClientEnd): void {
    const next = end.gate;
    const gate: CallGate = {
      holds: (call) => {
        if (this.#hasPassed) end.gate = next;
        return this.#holds(end, call) || next?.holds(call) === true;
      },
      repeats: (call, reply) => next?.repeats(call, reply) === true,
      delay: () => (this.#held.has(end) ? this.delay : undefined),
    };
    end.gate = gate;
  }

  #holds(end: ClientEnd, call: PendingCall): boolean {
    const reply = end.helloReply;
    if (this.#hasPassed || unchecked.has(call.method) || reply === undefined || reply.clusterId === noId)
      return false;
    this.#hasPassed = this.#held.size === 0 && reply.servers.match(/\S+/g)?.length !== 1;
    if (this.#hasPassed) return false;
    if (this.#held.size === 0) this.#greetAll(end, reply, this.#greetMsFor(call));
    this.#held.add(end);
    return true;
  }

  #greetMsFor({ deadlineAt }: PendingCall): number {
    const leftMs = Math.min(this.#client.timeoutMs, deadlineAt - this.#client.env.clock.monotonicMs());
    return this.#endsSoon && leftMs <= greetMsMax ? Math.max(1, Math.floor(leftMs / 2)) : greetMsMax;
  }

  /** Also greets `first` again, because only a greeting asks for the role of a cluster. */
  #greetAll(first: ClientEnd, { clusterId }: HelloReply, greetMs: number): void {
    const scope = new Scope(this.#client.scope);
    const addresses = new Map([...this.#given, first].map(({ address }) => [placeOf(address), address]));
    this.#silent.clear();
    for (const address of addresses.values()) this.#silent.add(formatAddress(address));
    let isPrimary = false;
    let rival: string | undefined;
    const finish = (): void => {
      if (scope.isClosed) return;
      scope.close();
      const problem =
        `the addresses lead to two clusters: ${formatAddress(first.address)} is the only member of ${clusterId}, and ` +
        `${rival}; give the addresses of only one of them, which "kvraft status" helps to choose`;
      this.#finish(isPrimary && rival !== undefined ? problem : undefined);
    };
    scope.after(greetMs, finish);
    for (const address of addresses.values()) {
      const heard = (reply?: HelloReply): void => {
        // The only member of a cluster leads it, also if its election is still under way.
        if (reply?.isPrimary && reply.clusterId === clusterId) isPrimary = true;
        else if (reply?.isPrimary && reply.leader !== "")
          rival ??= `${formatAddress(address)} belongs to ${reply.clusterId}`;
        this.#silent.delete(formatAddress(address));
        if (this.#silent.size === 0 || (isPrimary && rival !== undefined)) finish();
      };
      const options = { onConnected: heard, onDialFailed: () => heard() };
      const end = newClientEnd(address, this.#client.env, noId, options, { asksRole: true });
      scope.onClose(() => void end.close());
      end.connect(greetMs);
    }
  }

  #finish(problem: string | undefined): void {
    const held = [...this.#held];
    this.#held.clear();
    this.#hasPassed = problem === undefined;
    const failure: CallResult | undefined =
      problem === undefined
        ? undefined
        : { ok: false, reason: "two clusters", wasSent: false, text: problem };
    for (const end of held) end.release(failure);
    if (problem === undefined) return;
    // The next call begins anew, so that the client recovers when only one cluster is left. No connection may outlive
    // the choice, also none that only unchecked calls have used: it would still lead to the forgotten cluster.
    for (const end of this.#client.ends) end.disconnect(problem);
    this.#client.cluster.forget();
  }
}
