/**
 * Fails if a bad input on the etcd port holds up the leader for an election timeout of 1.5 s.
 *
 * @benchmark Whether bad input on the etcd port holds up the leader for 1.5 s
 */

import { join } from "node:path";

const tests = join(import.meta.dir, "../e2e/etcd/bad-input.test.ts");
process.exitCode = await Bun.spawn([process.execPath, "test", "--timeout", "120000", tests], {
  env: { ...process.env, TIMED: "1" },
}).exited;
