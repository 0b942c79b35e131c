/**
 * Commands from a leader, valid or mutated. A follower either refuses a command before it enters the log, or can apply it.
 * A stored command that cannot be applied would stop the server at every start.
 */

import { DecodeError } from "../../../src/lib/codec.ts";
import { checkEntries } from "../../../src/replica/entry-check.ts";
import {
  bytesOfCommand,
  decodeCommand,
  featureLevelCommand,
  usersCommand,
} from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { Replica } from "../../support/state/replica.ts";
import { ensure } from "./fuzzer.ts";
import { mutate } from "./mutate.ts";
import { randomUserChange } from "./user-values.ts";
import { randomCommand } from "./values.ts";

function draw(prng) {
  // Most random sessions are refused, and their commands never run.
  const author = prng.chance(2, 3) ? { ...nobody, session: undefined, idempotency: undefined } : {};
  const valid = prng.chance(1, 6)
    ? usersCommand(randomUserChange(prng))
    : bytesOfCommand({ ...randomCommand(prng), ...author });
  return prng.chance(1, 2) ? mutate(prng, valid) : valid;
}

function isAccepted(data) {
  try {
    checkEntries({ kind: "append-entries", entries: [{ kind: "command", index: 1, data }] }, supportedLevel);
    return true;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

/** Whether the command is well-formed, but may stop a server that trusts its leader. See the limits in src/replica/DESIGN.md. */
function mayStopServer({ type, level, timeMs }) {
  return (type === "level" && level > supportedLevel) || timeMs > 2 ** 48;
}

function run(prng, note) {
  const replica = new Replica();
  replica.apply(featureLevelCommand(supportedLevel));
  for (let left = 8; left > 0; left--) {
    const data = draw(prng);
    note(data);
    if (isAccepted(data) && !mayStopServer(decodeCommand(data))) replica.apply(data);
  }
  const { revision } = replica.machine;
  replica.flush();
  replica.restart([]);
  ensure(replica.machine.revision === revision, "the state has the same revision after a restart");
  replica.db.close();
}

export const entriesTarget = { name: "entries", run };
