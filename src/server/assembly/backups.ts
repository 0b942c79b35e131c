import { BackupSchedule } from "../../backup/schedule/backup-schedule.ts";
import { JobProcess } from "../../backup/schedule/job-process.ts";
import { statusOfReply } from "../../client/cluster/cluster-status.ts";
import type { BackupSettings } from "../../config/backup-settings.ts";
import type { LogLevel } from "../../config/config.ts";
import { formatDuration } from "../../config/units.ts";
import { isWithinFolder } from "../../env/disk/is-within.ts";
import type { Env } from "../../env/env.ts";
import { programVersion } from "../../env/program-version.ts";
import { clusterLogin } from "../../kv/users/login.ts";
import { KvraftError } from "../../lib/error.ts";
import { hasScheme } from "../../lib/s3-address.ts";
import { ownSource } from "../../service/caller.ts";
import { openLocalSnapshot } from "../../service/local-snapshot.ts";
import type { KVServer } from "../kv-server.ts";

/** The time limit for a flush of the store. */
const snapshotMsMax = 60_000;
const catchUpMsMax = 5_000;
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
  log: (level: LogLevel, line: string) => void,
  { clock, random32 }: Env,
): void {
  const { gateway } = server;
  const jobs = new JobProcess();
  const schedule = new BackupSchedule({
    clock,
    random: () => random32() / 2 ** 32,
    settings,
    log,
    member: () => gateway.member && { clusterId: gateway.member.clusterId, isLeader: server.isLeader },
    async askPeers() {
      const answers = await gateway.askPeersForStatus(true);
      return answers.flatMap(({ member, result }) => statusOfReply(member.address, result).backup ?? []);
    },
    catchUp: () => gateway.catchUp(catchUpMsMax),
    async runJob() {
      const { member } = gateway;
      if (member === undefined) throw new Error("this server is no member now");
      const { clusterId, status } = member;
      const ended = new AbortController();
      try {
        const job = {
          settings,
          clusterId,
          spool: { dataDir: server.dataDir, bytes: status.size.dataBytes },
          version: programVersion(),
          nowMs: Math.floor(clock.wallMs()),
        };
        return await jobs.run(job, () => openLocalSnapshot(member, caller, ended.signal));
      } finally {
        ended.abort();
      }
    },
  });
  server.monitor.backups = schedule;
  server.closeAtStop(async () => {
    schedule.stop();
    jobs.stop();
  });
  log(
    "info",
    `backs up to ${settings.to} every ${formatDuration(settings.everyMs)}, and keeps ${settings.keep}`,
  );
}
