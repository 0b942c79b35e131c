import { adminCalls } from "../api/admin-calls.ts";
import type { FeedAnswer, FeedRequest, FeedStart } from "../api/calls/feed.ts";
import type { SideSummary } from "../api/calls/standby.ts";
import { ClientCore } from "../client/client-core.ts";
import { clientEndsOf } from "../client/client-ends.ts";
import { credentialsOf } from "../client/client-tls.ts";
import { askStandby } from "../client/cluster/standby-calls.ts";
import { hasCode, KVError } from "../client/kv-error.ts";
import { SnapshotStream } from "../client/reads/snapshot-stream.ts";
import type { StandbySettings } from "../config/config.ts";
import type { Timer } from "../env/clock.ts";
import type { Env } from "../env/env.ts";
import { Scope } from "../env/tasks/scope.ts";
import type { Bytes } from "../lib/bytes.ts";
import { KvraftError, withoutAction } from "../lib/error.ts";
import type { OtherCluster } from "../lib/standby-status.ts";
import { type DialCredentials, withCredentials } from "../rpc/dial-credentials.ts";
import { standbyLevel, supportedLevel } from "../wire/feature-level.ts";
import { decodeMirrored } from "../wire/standby/mirrored-changes.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";
import {
  divergence,
  type FeedBatch,
  type FeedReader,
  otherIdentity,
  SourceError,
  type SourceFeed,
  type SourcePage,
  type SourceSnapshot,
  type SourceState,
  type StandbySource,
  tlsFailure,
} from "./source.ts";

/** The timeout of a call, long enough to outlast an election at the source. */
const callMs = 4_000;
/** The timeout for a batch or a page, which may hold a value of many megabytes. */
const transferMs = 15_000;
const checkEveryMs = 1_000;
/** Only an answer that comes within this time is used to estimate the source's clock. */
const quickMsMax = 1_000;

const keyRemedy =
  "Each site must list the other's first clusterKey. For a site with another key, set standby.urlFile. For one without " +
  'TLS, set "standby.tls: false"';

/** A kvraft cluster as the source of a standby, reached through its client port. */
export class KvraftSource implements StandbySource {
  readonly #settings: StandbySettings;
  readonly #env: Env;
  readonly #password: () => string;
  readonly #keyLogin: DialCredentials | undefined;
  readonly #scope: Scope;
  /** Small calls and large pages use separate connections, so that a page delays no linearizable read. */
  readonly #control: Link;
  readonly #pages: Link;
  #connections = 0;

  /** `keyLogin` proves the cluster key, in place of the login and the TLS of `settings`. */
  constructor(settings: StandbySettings, env: Env, password: () => string, keyLogin?: DialCredentials) {
    this.#keyLogin = keyLogin;
    this.#settings = settings;
    this.#env = env;
    this.#password = password;
    this.#scope = new Scope(env.clock);
    this.#control = this.#newLink();
    this.#pages = this.#newLink();
  }

  async describe(): Promise<SourceState> {
    const { clusterId, record, index, wallMs } = await this.#control.use(({ calls }) =>
      askStandby(calls, { type: "describe" }),
    );
    const { role, other, attempt } = record;
    const promotedBy = role === "fenced" ? undefined : attempt;
    return { clusterId, role, fences: fencesOf(record), mark: index, other, promotedBy, record, wallMs };
  }

  present(): Promise<SourceState> {
    return this.describe();
  }

  summarize(): Promise<SideSummary> {
    return this.#control.use(({ calls }) => askStandby(calls, { type: "summary" }));
  }

  async compactRevision(): Promise<number> {
    return (await this.summarize()).compactRevision;
  }

  openFeed(from: FeedStart | undefined, reader: FeedReader): SourceFeed {
    return new KvraftFeed(this.#env, this.#newLink(), this.#settings.of, from, reader);
  }

  async snapshot(): Promise<SourceSnapshot> {
    const link = this.#newLink();
    const stream = await link
      .use(async (core) => {
        await askStandby(core.calls, { type: "describe" });
        const end = core.endOf(core.search.current.address);
        const options = {
          clock: this.#env.clock,
          end,
          timeoutMs: 2 * transferMs,
          isFar: true,
          closed: () => link.scope.close(),
        };
        link.scope.onClose(() => void end.close());
        return SnapshotStream.open(options, true);
      })
      .catch((error: unknown) => {
        link.scope.close();
        throw error;
      });
    const { clusterId, revision, index, term, bytes } = stream;
    return {
      ...{ clusterId, revision, bytes, mark: index, level: standbyLevel },
      position: { index, term, digest: 0 },
      chunks: chunksOf(stream, this.#settings),
      [Symbol.dispose]: () => stream.close(),
    };
  }

  page(revision: number, start: Bytes): Promise<SourcePage> {
    return this.#pages.use(({ calls }) =>
      askStandby(calls, { type: "page", revision, start }, { timeoutMs: transferMs }),
    );
  }

  async fence(attempt: string, successor: OtherCluster, clusterId: string): Promise<void> {
    await this.#control.use(({ calls }) =>
      askStandby(calls, { type: "fence", attempt, clusterId, successor }),
    );
  }

  async lift(attempt: string): Promise<void> {
    await this.#control.use(({ calls }) => askStandby(calls, { type: "lift", attempt }));
  }

  close(): void {
    this.#scope.close();
  }

  #newLink(): Link {
    return new Link(new Scope(this.#scope), this.#settings, () => this.#connect());
  }

  /**
   * Creates a client. A client stays with the cluster that answers first, so each new client begins with another server, in
   * case one address is wrong.
   */
  #connect(): ClientCore {
    const { servers, tls, user } = this.#settings;
    const first = this.#connections++ % servers.length;
    // A client can outlast a change of the CA, so each of its connections asks the settings again.
    const credentials = this.#keyLogin ?? (tls && credentialsOf(tls, () => this.#settings.tls ?? tls));
    // The server's own `net` has the credentials of a member, which must never reach another cluster.
    const env = { clock: this.#env.clock, net: withCredentials(this.#env.net, credentials) };
    const login = user === undefined ? {} : { user, password: this.#password };
    const ends = clientEndsOf([...servers.slice(first), ...servers.slice(0, first)], env);
    const usesCertificate = (this.#keyLogin ?? tls?.cert) !== undefined;
    return new ClientCore(ends, { env, timeoutMs: callMs, usesCertificate, ...login });
  }
}

/** A client of the source that is replaced after a failure. Calls in flight keep the old client until they end. */
class Link {
  readonly scope: Scope;
  readonly #settings: StandbySettings;
  readonly #connect: () => ClientCore;
  /** The number of calls in flight on each client. */
  readonly #openCalls = new Map<ClientCore, number>();
  /** The client for new calls. */
  #core: ClientCore | undefined;

  constructor(scope: Scope, settings: StandbySettings, connect: () => ClientCore) {
    this.scope = scope;
    this.#settings = settings;
    this.#connect = connect;
    scope.onClose(() => {
      for (const core of this.#openCalls.keys()) void core.close();
    });
  }

  async use<Answer>(call: (core: ClientCore) => Promise<Answer>): Promise<Answer> {
    if (this.scope.isClosed) throw new SourceError("unreachable", "The connection to the source is closed");
    let core = this.#core;
    try {
      core = this.#core ??= this.#connect();
      this.#count(core, 1);
      return await call(core);
    } catch (error) {
      if (this.#core === core) this.#core = undefined;
      const problems = core !== undefined && hasCode(error, "Deadline") ? core.search.tlsProblems : [];
      throw problems.length > 0
        ? tlsFailure(this.#settings.of, problems, this.#settings.usesClusterKey && keyRemedy)
        : asSourceError(error, this.#settings);
    } finally {
      if (core !== undefined && !this.scope.isClosed) this.#count(core, -1);
    }
  }

  #count(core: ClientCore, change: 1 | -1): void {
    const count = (this.#openCalls.get(core) ?? 0) + change;
    this.#openCalls.set(core, count);
    if (count > 0 || core === this.#core) return;
    this.#openCalls.delete(core);
    void core.close();
  }
}

class KvraftFeed implements SourceFeed {
  readonly #env: Env;
  readonly #link: Link;
  readonly #address: string;
  readonly #from: FeedStart | undefined;
  readonly #reader: FeedReader;
  readonly #token: number;
  #number = 0;
  /** When the source began its current pass over its history. Undefined unless more batches of that pass follow. */
  #readAtMs: number | undefined;

  constructor(env: Env, link: Link, address: string, from: FeedStart | undefined, reader: FeedReader) {
    this.#env = env;
    this.#link = link;
    this.#address = address;
    this.#from = from;
    this.#reader = reader;
    this.#token = env.random32() * 2 ** 20 + (env.random32() >>> 12);
  }

  async next(): Promise<FeedBatch> {
    const sentMs = this.#env.clock.monotonicMs();
    const { clusterId, level, batch, changes } = await this.#ask({
      token: this.#token,
      number: this.#number++,
      standby: this.#reader.own,
      lagMs: Math.ceil(this.#reader.lagMs()),
      start: this.#from,
    });
    if (this.#from !== undefined && clusterId !== this.#from.clusterId)
      throw otherIdentity(this.#address, clusterId, this.#from.clusterId);
    if (level > supportedLevel)
      throw new SourceError(
        "halted",
        `The source ${this.#address} has level ${level}, and this build supports levels up to ${supportedLevel}; ` +
          "upgrade the standby's servers",
      );
    if (typeof batch === "string") throw divergence(`at the source ${this.#address}, ${batch}`);
    const { mark, position, moment, heldMs, wallMs } = batch;
    const nowMs = this.#env.clock.monotonicMs();
    const wallOffsetMs = nowMs - sentMs <= quickMsMax ? wallMs - nowMs : undefined;
    const atMs = this.#readAtMs ?? sentMs + heldMs;
    this.#readAtMs = moment === undefined ? atMs : undefined;
    const current = moment && {
      atMs,
      role: moment.record.role,
      fences: fencesOf(moment.record),
      other: moment.record.other,
      compactRevision: moment.compactRevision,
      bridgeMs: moment.bridgeMs || undefined,
    };
    return { clusterId, changes, mark, position, reachesMark: moment !== undefined, current, wallOffsetMs };
  }

  close(): void {
    this.#link.scope.close();
  }

  async #ask(request: FeedRequest) {
    const lost = new AbortController();
    let timer: Timer | undefined;
    // The timeout must be long enough for a large batch. The connection's state shows a dead server much sooner.
    const watch = (core: ClientCore, wasReady = true): void => {
      timer = this.#link.scope.after(checkEveryMs, () => {
        const { isReady } = core.search.current;
        if (isReady || wasReady) watch(core, isReady);
        else lost.abort();
      });
    };
    const parse = (answer: FeedAnswer) => ({
      ...answer,
      changes: typeof answer.batch === "string" ? [] : decodeMirrored(answer.batch.changes),
    });
    const options = { timeoutMs: request.number === 0 ? 2 * callMs : transferMs, signal: lost.signal };
    return this.#link
      .use((core) => {
        if (request.number > 0) watch(core);
        return core.calls.ask("read the changes", adminCalls.feed, request, options, {
          attemptMs: transferMs,
          parse,
        });
      })
      .finally(() => timer?.cancel());
  }
}

function fencesOf({ role, attempt }: RoleRecord): string[] {
  return role === "fenced" && attempt !== undefined ? [attempt] : [];
}

async function* chunksOf(stream: SnapshotStream, settings: StandbySettings): AsyncGenerator<Bytes> {
  try {
    yield* stream;
  } catch (error) {
    throw asSourceError(error, settings);
  }
}

function asSourceError(error: unknown, { of }: StandbySettings): unknown {
  if (error instanceof KvraftError) return new SourceError("halted", error.message);
  if (!(error instanceof KVError)) return error;
  const { code, message } = error;
  if (code === "ErrUnauthenticated" || code === "ErrPermission")
    return new SourceError(
      "halted",
      `The cluster ${of} refuses the login: ${withoutAction(message)}. Name a user with the role admin in ` +
        "standby.urlFile, in standby.user and standby.passwordFile, or in the certificate standby.cert",
    );
  if (code === "ErrStandby" || code === "ErrCompacted" || code === "ErrFutureRevision")
    return new SourceError("halted", message, code === "ErrCompacted");
  return new SourceError("unreachable", `The source ${of} is unreachable (${withoutAction(message)})`);
}
