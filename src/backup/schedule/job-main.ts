/** The entry file of the backup process, for a server that runs inside another program. */
import { serveBackupJob } from "./job-helper.ts";

void serveBackupJob();
