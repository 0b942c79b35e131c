import type { BackupsCommand } from "./commands/backups.ts";
import type { BootsCommand } from "./commands/boots.ts";
import type { ClockCommand } from "./commands/clock.ts";
import type { CompactCommand } from "./commands/compact.ts";
import type { DeleteCommand } from "./commands/delete.ts";
import type { ExpireCommand } from "./commands/expire.ts";
import type { FeatureLevelCommand } from "./commands/feature-level.ts";
import type { FollowCommand } from "./commands/follow.ts";
import type { PurgeCommand } from "./commands/purge.ts";
import type { PutCommand } from "./commands/put.ts";
import type { RenewCommand } from "./commands/renew.ts";
import type { RoleCommand } from "./commands/role.ts";
import type { SweepCommand } from "./commands/sweep.ts";
import type { TestCommand } from "./commands/test.ts";
import type { TransactionCommand } from "./commands/transaction.ts";
import type { UsersCommand } from "./commands/users.ts";

export type LogCommand =
  | PutCommand
  | DeleteCommand
  | ClockCommand
  | BootsCommand
  | TransactionCommand
  | FeatureLevelCommand
  | CompactCommand
  | PurgeCommand
  | RenewCommand
  | ExpireCommand
  | UsersCommand
  | SweepCommand
  | BackupsCommand
  | RoleCommand
  | FollowCommand
  | TestCommand;
