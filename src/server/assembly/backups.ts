import type { Job, JobHost } from "../../backup/schedule/backup-job.ts";
import { BackupSchedule, type JobResult, type Shift } from "../../backup/schedule/backup-schedule.ts";
import { ChangeSaver, type SaverOptions } from "../../backup/schedule/change-saver.ts";
import { JobProcess } from "../../backup/schedule/job-process.ts";
import { statusOfReply } from "../../client/cluster/cluster-status.ts";
import type { BackupSettings } from "../../config/backup-settings.ts";
import type { LogLevel } from "../../config/config.ts";
import { formatDuration } from "../../config/units.ts";
import type { Clock } from "../../env/clock.ts";
import { isWithinFolder } from "../../env/disk/is-within.ts";
import type { Env } from "../../env/env.ts";
import { programVersion } from "../../env/program-version.ts";
import { clusterLogin } from "../../kv/users/login.ts";
import { KvraftError } from "../../lib/error.ts";
import { hasScheme } from "../../lib/s3-address.ts";
import { ownSource } from "../../service/caller.ts";
import { openLocalSnapshot } from "../../service/local-snapshot.ts";
import type { MemberServices } from "../../service/services.ts";
import type { KVServer } from "../kv-server.ts";

type Log = (level: LogLevel, line: string) => void;

/** Where the work on the storage is done. Only tests give other ones than processes. */
export interface BackupHelpers extends Pick<SaverOptions, "incrementBytes"> {
  readonly full: Pick<JobProcess, "run" | "stop">;
  readonly increments: Pick<JobProcess, "openWriter" | "stop">;
}

/** The time limit for a flush of the store. */
const snapshotMsMax = 60_000;
const catchUpMsMax = 5_000;
/** A server that stops gives its last increment this much time, and of that this much to the wait for a quorum. */
const lastRoundMsMax = 2_000;
const lastCatchUpMsMax = 200;
const caller = {
  source: { ...ownSource, remote: "the automatic backup" },
  login: clusterLogin,
  timeoutMs: snapshotMsMax,
  isGone: false,
};

/** Throws a KvraftError (CONFIG) if the backups would be lost together with the data. */
export function checkBackupFolder({ to }: BackupSettings, dataDir: string): void {
  if (hasScheme(to) || !isWithinFolder(to, dataDir)) return;
  throw new KvraftError(
    "CONFIG",
    `backup.to: found ${JSON.stringify(to)}; wanted a folder outside of the data folder`,
  );
}

/** Lets a running server take part in the automatic backups, until it stops. */
export function startBackups(
  server: KVServer,
  settings: BackupSettings,
  log: Log,
  { clock, random32 }: Env,
  helpers: BackupHelpers = { full: new JobProcess(), increments: new JobProcess() },
): void {
  const { gateway } = server;
  const work = new BackupWork({ server, settings, log, clock, helpers });
  const schedule = new BackupSchedule({
    clock,
    random: () => random32() / 2 ** 32,
    settings,
    log,
    member() {
      const changes = gateway.member?.changes;
      return changes?.cluster && { ...changes.cluster, level: changes.mark.level, isLeader: server.isLeader };
    },
    async askPeers() {
      const answers = await gateway.askPeersForStatus(true);
      return answers.flatMap(({ member, result }) => statusOfReply(member.address, result).backup ?? []);
    },
    catchUp: () => gateway.catchUp(catchUpMsMax),
    runJob: () => work.runJob(),
    runShift: (shift, continuousMs) => work.runShift(shift, continuousMs),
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

interface WorkParts {
  readonly server: KVServer;
  readonly settings: BackupSettings;
  readonly log: Log;
  readonly clock: Clock;
  readonly helpers: BackupHelpers;
}

/** Does what the schedule leaves to this server, with the member that the server has at that time. */
class BackupWork {
  readonly #parts: WorkParts;
  #shift: { readonly saver: ChangeSaver; readonly ended: Promise<void> } | undefined;
  #catchUpMsMax = catchUpMsMax;

  constructor(parts: WorkParts) {
    this.#parts = parts;
  }

  async runJob(beginChain?: JobHost["beginChain"]): Promise<JobResult> {
    const { member, job } = this.#prepare();
    const ended = new AbortController();
    try {
      return await this.#parts.helpers.full.run(
        job,
        () => openLocalSnapshot(member, caller, ended.signal),
        beginChain,
      );
    } finally {
      ended.abort();
    }
  }

  async runShift(shift: Shift, continuousMs: number): Promise<void> {
    const { server, settings, log, clock, helpers } = this.#parts;
    const { member, job } = this.#prepare();
    const saver = new ChangeSaver({
      clock,
      log,
      shift,
      continuousMs,
      everyMs: settings.everyMs,
      cluster: job,
      source: member.changes,
      writer: helpers.increments.openWriter(job),
      incrementBytes: helpers.incrementBytes,
      catchUp: () => server.gateway.catchUp(this.#catchUpMsMax),
      runJob: (beginChain) => this.runJob(beginChain),
    });
    this.#shift = { saver, ended: saver.run() };
    try {
      await this.#shift.ended;
    } finally {
      this.#shift = undefined;
      await this.#stopHelpers();
    }
  }

  /** Saves the last changes, because the other members may stop, too. */
  async finishShift(): Promise<void> {
    if (this.#shift === undefined) return;
    const { saver, ended } = this.#shift;
    const late = Promise.withResolvers<void>();
    const timer = this.#parts.clock.after(lastRoundMsMax, late.resolve);
    this.#catchUpMsMax = lastCatchUpMsMax;
    saver.finish();
    await Promise.race([ended.catch(() => {}), late.promise]);
    timer.cancel();
  }

  stop(): void {
    this.#shift?.saver.finish();
    void this.#stopHelpers();
  }

  async #stopHelpers(): Promise<void> {
    const { full, increments } = this.#parts.helpers;
    await Promise.all([full.stop(), increments.stop()]);
  }

  #prepare(): { readonly member: MemberServices; readonly job: Job } {
    const { server, settings, clock } = this.#parts;
    const { member } = server.gateway;
    const cluster = member?.changes.cluster;
    if (member === undefined || cluster === undefined) throw new Error("this server is no member now");
    const spool = { dataDir: server.dataDir, bytes: member.status.size.dataBytes };
    return {
      member,
      job: { ...cluster, settings, spool, version: programVersion(), nowMs: Math.floor(clock.wallMs()) },
    };
  }
}
