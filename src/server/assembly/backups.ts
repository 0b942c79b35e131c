import { formatAddress } from "../../address/address.ts";
import { hasScheme } from "../../address/s3-address.ts";
import type { DatedSnapshot } from "../../backup/schedule/backup-job.ts";
import { BackupMember, type BackupMemberParts } from "../../backup/schedule/backup-member.ts";
import { SharedRecord } from "../../backup/schedule/backup-record.ts";
import {
  BackupSchedule,
  type PeerBackups,
  type ScheduleOptions,
} from "../../backup/schedule/backup-schedule.ts";
import { JobProcesses } from "../../backup/schedule/job-process.ts";
import type { JobSetup } from "../../backup/schedule/job-storage.ts";
import { statusOfReply } from "../../client/cluster/cluster-status.ts";
import type { BackupSettings, Logger, ServerConfig } from "../../config/config.ts";
import { formatDuration } from "../../config/units.ts";
import { isWithinDirectory } from "../../env/disk/is-within.ts";
import type { Env } from "../../env/env.ts";
import { nodeOs } from "../../env/node-modules.ts";
import { programVersion } from "../../env/program-version.ts";
import { type KeyFile, noKeys, readKeyFile } from "../../env/storage/backup-keys.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { newId } from "../../replica/datadir/ids.ts";
import { ownSource } from "../../service/caller.ts";
import { openLocalSnapshot } from "../../service/local-snapshot.ts";
import type { MemberServices } from "../../service/services.ts";
import { minClusterLevel } from "../../wire/feature-level.ts";
import { clusterLogin } from "../../wire/users/login.ts";
import type { KVServer } from "../kv-server.ts";

export interface BackupOptions {
  readonly config: Pick<ServerConfig, "servers" | "me">;
  readonly settings: BackupSettings;
  readonly keys: KeyFile;
  /** Whether `--force-new-cluster` has found this server to be the only member, so that the cluster has kept its id. */
  readonly isForced?: boolean;
  readonly log: Logger;
  readonly env: Pick<Env, "clock" | "random32" | "memory">;
  /** Runs the jobs that access the backup storage. The default is helper processes; only tests replace them. */
  readonly helpers?: Pick<JobProcesses, keyof JobProcesses> &
    Pick<BackupMemberParts, "incrementBytes"> &
    Pick<ScheduleOptions, "checkMsMax">;
}

/** The time limit for a flush of the store. */
const snapshotMsMax = 60_000;
const catchUpMsMax = 5_000;
/**
 * A stopping server gives its last incremental backup this many ms, of which `lastCatchUpMsMax` go to waiting for a quorum.
 */
const lastRoundMsMax = 2_000;
const lastCatchUpMsMax = 200;
const caller = {
  source: { ...ownSource, remote: "the automatic backup" },
  login: clusterLogin,
  timeoutMs: snapshotMsMax,
  isGone: false,
};

/**
 * Checks the setting `backup`, and returns its encryption keys. Rejects with CONFIG if the backups would lie in the data
 * directory, or the key file among the backups.
 */
export async function checkBackupSettings(
  { to, keyFile, ca }: BackupSettings,
  dataDir: string,
): Promise<KeyFile> {
  const refusal = (key: string, found: string, wanted: string) =>
    new KvraftError("CONFIG", `backup.${key}: found ${JSON.stringify(found)}; wanted ${wanted}`);
  if (!hasScheme(to) && isWithinDirectory(to, dataDir))
    throw refusal("to", to, "a directory outside of the data directory");
  if (ca !== undefined) (await import("../../env/storage/aws-http.ts")).readCas(ca);
  if (keyFile === undefined) return noKeys;
  if (!hasScheme(to) && isWithinDirectory(keyFile, to))
    throw refusal("keyFile", keyFile, "a file outside of the directory of the backups");
  return readKeyFile(keyFile);
}

/** Lets a running server take part in the automatic backups, until it stops. */
export function startBackups(server: KVServer, options: BackupOptions): void {
  const [{ services }, { settings, keys, log, env }] = [server, options];
  const work = new BackupWork(server, options);
  const isForced = options.isForced === true;
  const schedule = new BackupSchedule({
    ...{ settings, keys, log, record: work.record, clock: env.clock },
    random: () => env.random32() / 2 ** 32,
    member() {
      const { changes, status, nodeId } = services.member ?? {};
      if (changes?.cluster === undefined || changes.mark.level < minClusterLevel) return undefined;
      return {
        ...changes.cluster,
        revision: changes.revision,
        isLeader: server.isLeader,
        isVoter: status!.members.some((member) => member.nodeId === nodeId && member.role !== "learner"),
      };
    },
    async askPeers() {
      return (await services.askPeersForStatus(true)).map(({ member, result }): PeerBackups => {
        const { nodeId, role, backup } = statusOfReply(member.address, result);
        return {
          isVoter: member.role !== "learner",
          // A server whose member is not running counts as silent: it reports no backup settings, but may have an encryption
          // key.
          status: nodeId !== undefined && role !== "waiting" ? backup : "silent",
        };
      });
    },
    catchUp: work.catchUp,
    tryStorage: () => work.tryStorage(),
    runShift: (shift, begun) => work.runShift(shift, begun),
    newIncarnation: isForced ? newId(env) : undefined,
    checkMsMax: options.helpers?.checkMsMax,
  });
  server.monitor.backups = schedule;
  server.closeAtStop(
    async () => {
      schedule.stop();
      work.stop();
    },
    () => {
      schedule.stop();
      return work.finishShift();
    },
  );
  const { to, everyMs, keep, continuousMs } = settings;
  const changes =
    continuousMs === undefined ? "" : `; saves the changes every ${formatDuration(continuousMs)}`;
  log("info", `backs up to ${to} every ${formatDuration(everyMs)}, and keeps ${keep}${changes}`);
}

/**
 * Does this server's share of the automatic backups. It always uses the server's current member, which a rejoin replaces.
 */
class BackupWork {
  readonly record: SharedRecord;
  readonly #server: KVServer;
  readonly #options: BackupOptions;
  readonly #helpers: NonNullable<BackupOptions["helpers"]>;
  #shift: { readonly backupMember: BackupMember; readonly ended: Promise<unknown> } | undefined;
  #catchUpMsMax = catchUpMsMax;
  #isStopped = false;

  constructor(server: KVServer, options: BackupOptions) {
    this.#server = server;
    this.#options = options;
    this.#helpers = options.helpers ?? new JobProcesses();
    this.record = new SharedRecord({
      source: () => server.services.member?.changes,
      catchUp: this.catchUp,
      commit: (...change) =>
        this.#member.db.replaceBackupRecord({ ...caller, timeoutMs: catchUpMsMax }, ...change),
    });
  }

  readonly catchUp = (): Promise<boolean> => this.#server.services.catchUp(this.#catchUpMsMax);

  async tryStorage(): Promise<void> {
    const { cluster } = this.#member.changes;
    try {
      await this.#helpers.openBackupMember(this.#setup).watch.tryListing(cluster!);
    } finally {
      await this.#helpers.stop();
    }
  }

  readonly runShift: ScheduleOptions["runShift"] = async (shift, begun) => {
    const [{ config, settings, log, env }, helpers, member] = [this.#options, this.#helpers, this.#member];
    const { writer, watch, ended } = helpers.openBackupMember(this.#setup);
    const backupMember = new BackupMember({
      ...{
        shift,
        settings,
        log,
        writer,
        watch,
        clock: env.clock,
        record: this.record,
        catchUp: this.catchUp,
      },
      source: member.changes,
      hasBegunEmpty: this.#server.hasBegunEmpty,
      incrementBytes: helpers.incrementBytes,
      host: `${abridged(nodeOs().hostname(), 64)} (${abridged(formatAddress(config.servers[config.me]!), 128)})`,
      newId: () => newId(env),
      backUp: async (order, opened) => {
        using held = new DisposableStack();
        const { signal } = held.adopt(new AbortController(), (each) => each.abort());
        const open = async (): Promise<DatedSnapshot> => {
          const snapshot = await openLocalSnapshot(member, caller, signal);
          opened(snapshot.revision);
          return Object.assign(snapshot, { timeMs: Math.floor(env.clock.wallMs()) });
        };
        return await helpers.backUp(this.#setup, order, open);
      },
      testRestore: (order, signal) => helpers.testRestore(this.#setup, order, signal),
      memory: env.memory,
    });
    begun(backupMember);
    this.#shift = { backupMember, ended: Promise.race([backupMember.run(), ended]) };
    try {
      await this.#shift.ended;
    } finally {
      this.#shift = undefined;
      backupMember.finish();
      await helpers.stop();
    }
  };

  /** Saves the last changes, because the other members may stop, too. */
  async finishShift(): Promise<void> {
    if (this.#shift === undefined) return;
    const { backupMember, ended } = this.#shift;
    this.#catchUpMsMax = lastCatchUpMsMax;
    backupMember.finish();
    await withTimeout(this.#options.env.clock, lastRoundMsMax, ended).catch(() => {});
  }

  stop(): void {
    this.#isStopped = true;
    this.#shift?.backupMember.finish();
    void this.#helpers.stop();
  }

  get #member(): MemberServices {
    const { member } = this.#server.services;
    if (this.#isStopped || member?.changes.cluster === undefined)
      throw new Error("this server is not a member of a cluster now");
    return member;
  }

  get #setup(): JobSetup {
    const { settings, keys } = this.#options;
    const spool = { dataDir: this.#server.dataDir, bytes: this.#member.status.size.dataBytes };
    return { settings, secretKeys: keys.secretKeys, spool, version: programVersion() };
  }
}
