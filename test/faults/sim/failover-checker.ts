/**
 * Checks that the outcome of a write without a session is not declared unknown before its time is over, whatever happens to
 * the leader. Only a snapshot, or the end of the write's own member, is an excuse. `StateChecker` finds a write that is
 * applied twice.
 */

import { assert } from "../../../src/lib/assert.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { Node } from "../../../src/server/node.ts";
import { RequestProcessor } from "../../../src/service/request-processor.ts";
import { tagLevel } from "../../../src/wire/feature-level.ts";
import { wrap } from "./wrap.ts";

const replicas = new WeakMap<RequestProcessor, Replica>();
const stopped = new WeakSet<RequestProcessor>();

wrap(Node, "iterationBegins", function (this: Node, iterationBegins): void {
  replicas.set(this.requests, this.replica);
  iterationBegins.call(this);
});

wrap(RequestProcessor, "stop", function (stop): void {
  stopped.add(this);
  stop.call(this);
});

wrap(RequestProcessor, "proposeOwn", function (proposeOwn, caller, command, bytes): void {
  const replica = replicas.get(this);
  const isWrite =
    command.type === "put" || (command.type === "transaction" && !this.writes.isRead(command, bytes));
  if (replica !== undefined && isWrite && replica.machine.featureLevel >= tagLevel) {
    const { clock, driver } = replica;
    const deadlineMs = clock.monotonicMs() + caller.remainingMs;
    const [{ snapshots }, { unknown }] = [driver.meter, caller];
    caller.unknown = (text: string): void => {
      assert(
        stopped.has(this) || driver.meter.snapshots > snapshots || clock.monotonicMs() >= deadlineMs,
        `a write without a session fails only when its time is over: ${text}`,
      );
      unknown.call(caller, text);
    };
  }
  proposeOwn.call(this, caller, command, bytes);
});
