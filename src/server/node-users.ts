import { hasOpenPeerPort } from "../config/exposure.ts";
import { argon2 } from "../env/crypto/passwords.ts";
import { advice, worded } from "../lib/advice.ts";
import { ByteWriter } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import { names } from "../offline/layout.ts";
import { isFresh, type ResetMark } from "../offline/reset-mark.ts";
import { newId } from "../replica/datadir/ids.ts";
import type { Replica } from "../replica/replica.ts";
import { signingKeyLifeMs } from "../service/access/access-limits.ts";
import type { AuditLog } from "../service/access/audit-log.ts";
import { nextSecuringChange } from "../service/access/key-holder.ts";
import { Logins } from "../service/access/logins.ts";
import { PasswordChecks } from "../service/access/password-checks.ts";
import { PasswordUses } from "../service/access/password-uses.ts";
import { type Caller, ownSource } from "../service/caller.ts";
import type { RequestProcessor } from "../service/request-processor.ts";
import { decodeCommand, usersCommand } from "../wire/command.ts";
import type { Status } from "../wire/result-status.ts";
import { clusterLogin } from "../wire/users/login.ts";
import { secretBytes, type UserChange } from "../wire/users/user-change.ts";

export interface NodeUsersOptions {
  readonly audit?: AuditLog | undefined;
  /** The content of the file `auth-reset`, if the data directory has one. */
  readonly resetMark: ResetMark | undefined;
}

/**
 * If a node's proposal of a new signing key or of an authentication reset gets no result within this many ms, the node
 * retries it.
 */
const proposalMs = 2000;
/**
 * After a change of users or permissions, this node flushes the store (see `#flushChanges`). Each flush creates a file, so
 * two such flushes must be at least this many ms apart.
 */
const flushEveryMs = 1000;

/**
 * Sets up a node's authentication and audit logging. Also rotates the keys that sign login tokens, and carries out a pending
 * `kvraft auth reset`.
 */
export class NodeUsers {
  readonly logins: Logins;
  readonly passwordUses: PasswordUses;
  readonly audit: AuditLog | undefined;
  readonly #replica: Replica;
  readonly #service: RequestProcessor;
  readonly #checks: PasswordChecks;
  #mark: ResetMark | undefined;
  #isProposing = false;
  #isStopped = false;
  #flushed = { revision: 0, atMs: Number.NEGATIVE_INFINITY };
  #owesWarning = true;

  constructor({ audit, resetMark }: NodeUsersOptions, replica: Replica, service: RequestProcessor) {
    const { env, config, machine, time } = replica;
    this.audit = audit;
    this.#replica = replica;
    this.#service = service;
    this.#checks = new PasswordChecks(env.clock, env.passwords ?? argon2);
    this.passwordUses = new PasswordUses(env.clock, machine.users);
    this.logins = new Logins({
      users: machine.users,
      service,
      time,
      checks: this.#checks,
      uses: this.passwordUses,
      audit,
      warn: (line) => replica.log("warn", line),
      checksPeers: () => this.#checksPeers,
      featureLevel: () => machine.featureLevel,
      newId: () => newId(env),
      tokenLifeMs: config.etcd?.nativeClients ? config.etcd.tokenTtlMs : undefined,
    });
    this.#mark = resetMark;
    if (audit !== undefined) machine.listenToUsers(audit.listenerFor(machine.users));
  }

  /** Does the periodic work for authentication, such as rotating the signing key. Called several times a second. */
  tick(): void {
    const { machine, time } = this.#replica;
    const { byName, signingKeys, meta } = machine.users;
    this.audit?.tick();
    if (this.#mark !== undefined && !this.#isProposing) this.#reset(this.#mark);
    this.#secure();
    if (byName.size === 0) return;
    this.#service.authorizer.wallMs = time.wallMs;
    if (meta.isEnabled) this.#flushChanges(meta.revision);
    const isKeyDue =
      signingKeys.length === 0 || machine.clockMs - signingKeys[0]!.madeAtMs > signingKeyLifeMs;
    if (isKeyDue && time.isRunning && !this.#isProposing) this.#addSigningKey();
    if (!meta.isEnabled || !this.#owesWarning || this.#checksPeers) return;
    this.#owesWarning = false;
    this.#replica.log(
      "warn",
      "Authentication is enabled, but anybody can bypass it by connecting as a server; " +
        worded(advice.authenticatePeers, this.#replica.config.dialect),
    );
  }

  get #checksPeers(): boolean {
    const { config, members } = this.#replica;
    const takesNoPeers = hasOpenPeerPort(config) && members.inForce.list.length === 1;
    return (config.clusterKey ?? config.peerTls ?? config.tls) !== undefined || takesNoPeers;
  }

  membersChanged(): void {
    const { list } = this.#replica.members.inForce;
    this.audit?.record({
      event: "members",
      members: list.map(({ nodeId, address, role }) => ({ nodeId, address, role })),
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#checks.stop();
  }

  /**
   * Flushes the store after permissions have changed, so that a restart does not bring the old permissions back. Having the
   * change in the Raft log is not enough. A restarted node may have to wait for a leader before it can replay the newest
   * entries. Meanwhile it already serves stale reads and backups, with the permissions from its store.
   */
  #flushChanges(revision: number): void {
    const atMs = this.#replica.env.clock.monotonicMs();
    if (revision === this.#flushed.revision || atMs - this.#flushed.atMs < flushEveryMs) return;
    this.#flushed = { revision, atMs };
    const { driver } = this.#replica;
    driver.applier.sealUpTo(driver.applied.index);
  }

  /** Lets the leader of a secure primary add the user of the key's holder, and enable authentication. */
  #secure(): void {
    const { config, driver, machine, servedRole } = this.#replica;
    if (!config.secure || !driver.isReady || servedRole.role !== "primary" || this.#isProposing) return;
    const change = nextSecuringChange(machine.users);
    // The next change follows at once, because no client can write until the last one is made.
    if (change !== undefined)
      this.#propose(change, (status) => {
        if (status === "OK") this.#replica.env.clock.after(0, () => this.#isStopped || this.tick());
      });
  }

  #addSigningKey(): void {
    const secret = new ByteWriter(secretBytes);
    while (secret.length < secretBytes) secret.u32(this.#replica.env.random32());
    this.#propose({ type: "add-signing-key", secret: secret.view() });
  }

  #reset(mark: ResetMark): void {
    if (!isFresh(mark, this.#replica.env.clock.wallMs()))
      return this.#dropMark(
        'The authentication reset is ignored: its mark is corrupt or over an hour old; run "kvraft auth reset" again',
      );
    this.#propose({ type: "reset", id: mark.id }, (status) => {
      if (status === "OK" && this.#replica.config.secure)
        this.#dropMark(
          "The authentication reset has ended all tokens; a secure cluster still requires a login",
        );
      else if (status === "OK")
        this.#dropMark(
          "Authentication is disabled after a reset, and everybody may do everything; " +
            'set a password, then run "kvraft auth enable"',
        );
      else if (status === "ErrUsers")
        this.#dropMark('The authentication reset was done before; see "kvraft auth status"');
    });
  }

  /**
   * Logs `line`, and deletes the file `auth-reset`, which asks this server to reset authentication. If the deletion fails,
   * the server may propose the reset again at its next start. That is harmless: the cluster remembers the ids of its latest
   * resets, and refuses to repeat them.
   */
  #dropMark(line: string): void {
    const { env, config, log } = this.#replica;
    this.#mark = undefined;
    log("warn", line);
    try {
      env.disk.remove(`${config.dataDir}/${names.authReset}`);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      log("warn", error.message);
    }
  }

  #propose(change: UserChange, ended?: (status: Status) => void): void {
    const end = (status: Status) => {
      this.#isProposing = false;
      ended?.(status);
    };
    const caller: Caller = {
      source: ownSource,
      login: clusterLogin,
      remainingMs: proposalMs,
      mayForward: true,
      done: ({ status }) => end(status),
      refused: end,
      unknown: () => end("CommitTimeout"),
    };
    const bytes = usersCommand(change);
    this.#isProposing = true;
    this.#service.propose(caller, decodeCommand(bytes), bytes, bytes);
  }
}
