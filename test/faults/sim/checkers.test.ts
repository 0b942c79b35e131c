// Goal: the checkers accept rare but correct behaviour, and still refuse the fault beside it.
import { expect, test } from "bun:test";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { LeaderChangeChecker } from "./leader-change-checker.ts";
import { LifetimeChecker } from "./lifetime-checker.ts";

test("the last heartbeat of a deposed leader may have an older lease time", () => {
  const checker = new LeaderChangeChecker(1, 0);
  const heartbeat = (term, timeMs) => ({ kind: "heartbeat", term, timeMs });
  checker.sent([heartbeat(1, 900), heartbeat(1, 500)]);
  checker.heard(heartbeat(2, 900), 2000);
  expect(() => checker.heard(heartbeat(2, 910), 2000)).toThrow("costs each lease 10 ms");
});

test("one committed entry may answer several renewals of a lease", () => {
  const [checker, writer, id] = [new LifetimeChecker(1, () => 0), new ByteWriter(), "00000000000000ab"];
  const renewals = Array(3).fill({ principal: 0, ids: Buffer.from(id, "hex") });
  encodeCommand(writer, { type: "renew", timeMs: 0, session: undefined, ...nobody, renewals });
  checker.written([{ kind: "command", index: 5, term: 1, data: writer.copy() }], () => true);
  checker.promised(id, 3, 1000);
  expect(() => checker.promised(id, 4, 1000)).toThrow("only after it is committed");
});
