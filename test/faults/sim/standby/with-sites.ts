import { Sites } from "./sites.ts";

/** Runs `story` with a primary `a` that has two keys, and the empty servers of `b`, which are to follow it. */
export async function withSites([primarySize, standbySize], story, settings = {}) {
  const world = new Sites(1);
  const [a, b] = [world.add("a", primarySize, settings), world.add("b", standbySize)];
  b.follow(a);
  await world.run(async () => {
    a.start();
    const client = a.client({ timeoutMs: 20_000 });
    await client.put("leased", "1", { lease: await client.leases.grant({ ttlMs: 3_600_000 }) });
    await client.put("plain", "1");
    const isLevel = () =>
      b.isWhole &&
      b.machines.every(({ member }) => member.status.revision === a.leader?.member.status.revision);
    const caughtUp = () =>
      world.until("the standby has caught up", () => isLevel() && b.record.trouble === undefined);
    const halts = async (site = b) => {
      await world.until("it halts", () => (site.record.trouble?.kind ?? "unreachable") !== "unreachable");
      return site.record.trouble;
    };
    const cut = (mode) => world.between(a.machines, b.machines, (from, to) => world.net.cut(from, to, mode));
    await story({ world, a, b, client, caughtUp, halts, cut });
  });
}

/** Runs `story` with two sites that name each other, `ageMs` after the standby has caught up. */
export function withPairOf(size: number, ageMs: number, story) {
  return withSites([size, size], async (parts) => {
    const { world, a, b, caughtUp } = parts;
    a.follow(b);
    a.crash();
    a.start();
    b.start();
    await caughtUp();
    await world.sleep(ageMs);
    await story(parts);
  });
}

export const statusOf = (site) => site.leader.member.standby.status();
