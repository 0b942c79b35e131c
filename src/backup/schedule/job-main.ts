/** The entry file of the backup process, for a server that runs inside another program. */
import { serveBackupJob } from "./job-process.ts";

void serveBackupJob();
