/** Values that a standby and its source send to each other. Each has the form that its decoder gives. */
import type { Prng } from "../../../src/env/prng.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { decodeMirrored, encodeMirrored } from "../../../src/wire/standby/mirrored-changes.ts";
import { randomChanges } from "./increment-values.ts";
import { randomBytes, randomId, randomNumber, randomText } from "./mutate.ts";

const perhaps = (prng: Prng, value) => (prng.chance(1, 2) ? value : undefined);

function randomCluster(prng: Prng) {
  return { kind: prng.pick(["kvraft", "etcd"]), clusterId: randomId(prng), address: randomText(prng, 40) };
}

function randomPosition(prng: Prng) {
  return { index: randomNumber(prng), term: randomNumber(prng), digest: randomNumber(prng) };
}

export function randomRoleRecord(prng: Prng) {
  const role = prng.pick(["primary", "following", "fenced"]);
  return {
    version: randomNumber(prng),
    role,
    epoch: randomNumber(prng),
    other: role === "primary" ? perhaps(prng, randomCluster(prng)) : randomCluster(prng),
    attempt: perhaps(prng, randomId(prng)),
    withdrawn: Array.from({ length: prng.int(0, 3) }, () => randomId(prng)),
    trouble: perhaps(prng, { kind: prng.pick(["unreachable", "diverged"]), text: randomText(prng, 40) }),
  };
}

export function randomMirrored(prng: Prng, after = prng.int(1, 1000)) {
  const writer = new ByteWriter();
  for (const change of randomChanges(prng, after, after + prng.int(0, 3))) encodeMirrored(writer, change);
  return writer.copy();
}

export function randomFollow(prng: Prng) {
  const [bytes, ageMs] = [randomMirrored(prng), perhaps(prng, randomNumber(prng))];
  return {
    ...{ epoch: randomNumber(prng), after: randomNumber(prng), number: randomNumber(prng) },
    isFirst: prng.chance(1, 2),
    position: perhaps(prng, randomPosition(prng)),
    ...{
      ageMs,
      bridgeMs: ageMs === undefined ? 0 : randomNumber(prng),
      bytes,
      changes: decodeMirrored(bytes),
    },
  };
}

export function randomStandbyRequest(prng: Prng) {
  const range = { revision: randomNumber(prng), start: randomBytes(prng, 20) };
  return prng.pick([
    { type: prng.pick(["plan", "abort", "describe", "summary", "probe", "start"]) },
    { type: "detach", isForced: prng.chance(1, 2) },
    { type: "promote", epoch: randomNumber(prng), isForced: false },
    { type: "force", epoch: randomNumber(prng), purpose: prng.pick([undefined, "failover", "drill"]) },
    { type: prng.pick(["compare", "page"]), ...range },
    { type: "fence", attempt: randomId(prng), clusterId: randomId(prng), successor: randomCluster(prng) },
    { type: "lift", attempt: randomId(prng) },
  ]);
}

export function randomDescription(prng: Prng) {
  const numbers = { index: randomNumber(prng), wallMs: randomNumber(prng) };
  return { clusterId: randomId(prng), record: randomRoleRecord(prng), ...numbers };
}

export function randomRecordPage(prng: Prng) {
  const record = () => ({ value: randomBytes(prng, 20), created: 2, modified: prng.int(2, 900), count: 1 });
  const rows = Array.from({ length: prng.int(0, 3) }, () => ({
    key: randomBytes(prng, 20),
    record: record(),
  }));
  return { rows, next: perhaps(prng, randomBytes(prng, 20)) };
}

export function randomFeedRequest(prng: Prng) {
  return {
    ...{
      token: randomNumber(prng),
      number: randomNumber(prng),
      standby: randomCluster(prng),
      lagMs: randomNumber(prng),
    },
    start: perhaps(prng, {
      clusterId: randomId(prng),
      revision: randomNumber(prng),
      position: randomPosition(prng),
    }),
  };
}

export function randomFeedAnswer(prng: Prng) {
  const position = perhaps(prng, randomPosition(prng));
  const moment = {
    record: randomRoleRecord(prng),
    compactRevision: randomNumber(prng),
    bridgeMs: randomNumber(prng),
  };
  const batch = {
    ...{ mark: randomNumber(prng), heldMs: randomNumber(prng), wallMs: randomNumber(prng), position },
    ...{ moment: position && perhaps(prng, moment), changes: randomMirrored(prng) },
  };
  return { clusterId: randomId(prng), level: 8, batch: prng.chance(1, 5) ? randomText(prng, 40) : batch };
}
