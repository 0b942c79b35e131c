import { authCommands } from "../auth/auth-commands.ts";
import type { Command } from "../context.ts";
import { historyCommand } from "../history/history.ts";
import { rollbackCommand } from "../history/rollback.ts";
import { undoCommand } from "../history/undo.ts";
import { importCommand } from "../import/import.ts";
import { casCommand } from "../kv/cas.ts";
import { compactHistoryCommand } from "../kv/compact.ts";
import { deleteCommand } from "../kv/delete.ts";
import { editCommand } from "../kv/edit.ts";
import { expireKeyCommand, persistCommand } from "../kv/expire.ts";
import { exportCommand } from "../kv/export.ts";
import { getCommand } from "../kv/get.ts";
import { incrementCommand } from "../kv/increment.ts";
import { listCommand } from "../kv/list.ts";
import { putKeyCommand } from "../kv/put.ts";
import { ttlCommand } from "../kv/ttl.ts";
import { leaderTransferCommand } from "../leader/transfer.ts";
import { leaseGrantCommand } from "../lease/grant.ts";
import { leaseListCommand } from "../lease/list.ts";
import { leaseRenewCommand } from "../lease/renew.ts";
import { leaseRevokeCommand } from "../lease/revoke.ts";
import { leaseShowCommand } from "../lease/show.ts";
import { locksCommand } from "../lock/locks.ts";
import { memberAddCommand } from "../member/add.ts";
import { formCommand } from "../member/form.ts";
import { memberListCommand } from "../member/list.ts";
import { memberPromoteCommand } from "../member/promote.ts";
import { memberRemoveCommand } from "../member/remove.ts";
import { memberReplaceCommand } from "../member/replace.ts";
import { memberSyncCommand } from "../member/sync.ts";
import { roleCommands } from "../role/role-commands.ts";
import { standbyDetachCommand } from "../standby/detach.ts";
import { standbyPromoteCommand } from "../standby/promote.ts";
import { standbyVerifyCommand } from "../standby/verify.ts";
import { duCommand } from "../status/du.ts";
import { healthCommand } from "../status/health.ts";
import { scrubCommand } from "../status/scrub.ts";
import { statusCommand } from "../status/status.ts";
import { topCommand } from "../status/top.ts";
import { txnCommand } from "../transaction/txn.ts";
import { upgradeFinalizeCommand } from "../upgrade/finalize.ts";
import { upgradeStatusCommand } from "../upgrade/status.ts";
import { userCommands } from "../user/user-commands.ts";
import { watchCommand } from "../watch/watch.ts";

/** The commands that read and change keys. */
export const keyCommands: readonly Command[] = [
  putKeyCommand,
  getCommand,
  editCommand,
  deleteCommand,
  listCommand,
  incrementCommand,
  casCommand,
  txnCommand,
  historyCommand,
  undoCommand,
  rollbackCommand,
  watchCommand,
  compactHistoryCommand,
  exportCommand,
  importCommand,
];

/** The commands for key expiry (TTL) and leases. */
export const lifetimeCommands: readonly Command[] = [
  expireKeyCommand,
  persistCommand,
  ttlCommand,
  leaseGrantCommand,
  leaseRenewCommand,
  leaseRevokeCommand,
  leaseListCommand,
  leaseShowCommand,
  locksCommand,
];

/** The commands that show and change the cluster. */
export const clusterCommands: readonly Command[] = [
  statusCommand,
  healthCommand,
  topCommand,
  duCommand,
  scrubCommand,
  formCommand,
  memberListCommand,
  memberAddCommand,
  memberPromoteCommand,
  memberRemoveCommand,
  memberReplaceCommand,
  memberSyncCommand,
  leaderTransferCommand,
  standbyVerifyCommand,
  standbyPromoteCommand,
  standbyDetachCommand,
  upgradeStatusCommand,
  upgradeFinalizeCommand,
];

/** The commands for users, roles and their permissions. */
export const accessCommands: readonly Command[] = [...userCommands, ...roleCommands, ...authCommands];
