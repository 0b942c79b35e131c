// Loaded into a server before its own code. On SIGUSR2, it writes the server's live bytes to the log.
import { isMainThread } from "node:worker_threads";
import { liveBytes } from "../../support/live-bytes.ts";

if (isMainThread) process.on("SIGUSR2", () => process.stderr.write(`live bytes: ${liveBytes()}\n`));
