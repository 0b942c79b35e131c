/**
 * Usage: bun trial.ts FIXTURES PEER PROGRAM VERSION=PROGRAM... Runs on a machine of its own. For each situation on stdin,
 * it prints what the earlier releases have served, and what PROGRAM lacks of that. PEER runs the other members.
 */
import { resolve } from "node:path";
import { unstarvedMs } from "../../../../support/processor-time.ts";
import { isIntended } from "./intended.ts";
import { launch, stage } from "./launch.ts";
import { lossesOf, type Service, serviceOf } from "./service.ts";
import type { Situation } from "./situations.ts";

const [fixtures, peer, program, ...releases] = process.argv.slice(2);
const earlier = releases.map((release) => release.split("="));

/** A server that waits for others never tells that it will serve no more, so a release gets this time after it listens. */
const [patienceMs, confirmingMs] = [4000, 15_000];
/** Only a start that fails the test takes this long. */
const hangMs = 45_000;

/**
 * Looks at a server until it has ended, or until `isDone`, which gets the ms since the server has begun to listen. They leave
 * out its waits for a processor, or a release would seem to serve no keys on a busy machine.
 */
async function observe(
  program: string,
  situation: Situation,
  isDone: (service: Service, ms: number) => boolean,
): Promise<Service> {
  const { subject, others } = stage(situation, fixtures, resolve("work"));
  const servers = [launch(program, subject), ...others.map((other) => launch(peer, other))];
  try {
    const endMs = performance.now() + 2 * hangMs;
    let listensSinceMs: number | undefined;
    for (;;) {
      await Bun.sleep(400);
      const service = await serviceOf(servers[0], subject, others);
      const nowMs = unstarvedMs(servers[0].pid);
      if (service.addresses.length > 0) listensSinceMs ??= nowMs;
      const ms = nowMs - (listensSinceMs ?? Infinity);
      if (service.refusal !== undefined || isDone(service, ms) || performance.now() > endMs) return service;
    }
  } finally {
    for (const server of servers) server.kill("SIGKILL");
    await Promise.all(servers.map(({ exited }) => exited));
  }
}

async function compare(situation: Situation, isConfirming = false) {
  const served: Record<string, Service> = {};
  for (const [version, program] of earlier)
    served[version] = await observe(program, situation, ({ current }, ms) =>
      isConfirming ? ms > confirmingMs : ms > (current === undefined ? patienceMs : 300),
    );
  const lacks = (service: Service) =>
    Object.entries(served).flatMap(([version, wanted]) =>
      lossesOf(wanted, service)
        .filter((loss) => !isIntended(version, situation, loss))
        .map((loss) => `unlike ${version}, ${loss}`),
    );
  if (Object.values(served).every(({ addresses }) => addresses.length === 0)) return { served, losses: [] };
  const losses = lacks(
    await observe(
      program,
      situation,
      (service, ms) => ms > hangMs || (ms > 300 && lacks(service).length === 0),
    ),
  );
  // A release without a linearizable read still waits for the verdict of the others, which may refuse it at any time. So
  // only a refusal that also comes without them counts.
  const awaitsVerdict =
    situation.others === "running" && Object.values(served).every(({ current }) => current === undefined);
  if (awaitsVerdict && losses.some((loss) => loss.includes("it refuses")))
    return compare({ ...situation, others: "down" });
  // The release may have been about to end, or to catch up.
  return losses.length === 0 || isConfirming ? { served, losses } : compare(situation, true);
}

for await (const line of console)
  if (line !== "") console.log(JSON.stringify(await compare(JSON.parse(line))));
