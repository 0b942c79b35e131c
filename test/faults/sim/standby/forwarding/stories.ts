/** What may happen to etcd in a world, besides the usual faults. */

import { assert } from "../../../../../src/lib/assert.ts";
import { toUtf8 } from "../../../../../src/lib/bytes.ts";
import { alarmAction, spaceAlarm } from "../../../../../src/standby/etcd/alarm-list.ts";
import type { Machine, Site } from "../site.ts";
import type { Sites } from "../sites.ts";
import { etcdMemberId } from "./etcd-alarms.ts";
import type { EtcdModel } from "./etcd-model.ts";
import type { EtcdPrograms } from "./etcd-programs.ts";
import type { MemberChecks } from "./member-checks.ts";

export interface Scene {
  readonly world: Sites;
  readonly etcd: EtcdModel;
  readonly standby: Site;
  readonly programs: EtcdPrograms;
  readonly members: MemberChecks;
}

export interface Story {
  /** Whether the world has no faults. */
  readonly isCalm?: boolean;
  /** Whether clients may see errors even without faults. */
  readonly hasErrors?: boolean;
  /** Whether etcd is older than 3.6. Otherwise that is left to chance. */
  readonly hasOneGuard?: boolean;
  /** Runs before the seed. */
  prepare?(world: Sites, etcd: EtcdModel): void;
  /** Runs when the standby is seeded. */
  begin?(scene: Scene): Promise<void>;
  /** Runs again and again until the faults end. */
  beside?(scene: Scene): Promise<void>;
  /** Runs after the faults. Nobody promotes before that. */
  beforePromotion?(scene: Scene): Promise<void>;
  /** Run after the promotion: the first while the programs still run, and the second when they have ended. */
  afterPromotion?(scene: Scene): Promise<void>;
  beforeDetach?(scene: Scene): Promise<void>;
}

const kept = { ID: 2n ** 40n, TTL: 4n, key: toUtf8("kept") };

export const stories: Record<string, Story> = {
  "a holder that stays at etcd": {
    begin: ({ programs, etcd }) => programs.startHolder(() => etcd),
    async afterPromotion(scene) {
      // A write that has left for etcd just before the promotion needs its answer, or its outcome is unknown.
      await scene.world.sleep(250);
      using _ = partition(scene, scene.standby.machines);
      await scene.world.sleep(3000);
    },
  },

  "a role that kvraft cannot have": {
    async begin({ world, etcd, standby }) {
      etcd.changeUsers(({ roles }) => roles.add("admin"));
      await world.sleep(2500);
      assert(
        standby.record?.trouble?.kind !== "halted",
        "a standby halts only for what makes its keys wrong",
      );
      etcd.changeUsers(({ roles }) => roles.delete("admin"));
    },
  },

  "a holder that goes back to etcd": {
    isCalm: true,
    begin({ world: { prng }, etcd, standby, programs }) {
      let renewalsHere = prng.int(0, 2);
      const hasLeft = () => standby.record.role === "primary" && renewalsHere-- <= 0;
      return programs.startHolder(() => (hasLeft() ? etcd : prng.pick(standby.machines)));
    },
    afterPromotion: ({ world }) => world.sleep(4000),
  },

  "a full etcd": {
    hasErrors: true,
    async beside({ world, etcd }) {
      await world.sleep(world.prng.int(0, 1500));
      etcd.isFull = true;
      await world.sleep(500);
      etcd.isFull = false;
      await world.sleep(world.prng.int(1000, 1500));
      etcd.Alarm({ action: alarmAction.deactivate, memberID: etcdMemberId, alarm: spaceAlarm });
    },
  },

  "compactions at any revision": {
    hasErrors: true,
    async beside({ world, etcd }) {
      await world.sleep(world.prng.int(100, 2000));
      const revision = etcd.revision - world.prng.pick([0, 0, 1, world.prng.int(0, 30)]);
      if (etcd.process !== undefined && !etcd.alarms.isFenced) etcd.Compact({ revision });
    },
  },

  "a partition": {
    hasErrors: true,
    async beforePromotion(scene) {
      const { world, standby, members } = scene;
      await members.awaitService(standby.machines);
      const isOne = standby.machines.length > 1 && world.prng.chance(3, 4);
      await (isOne ? cutOffOne(scene) : cutOffAll(scene));
      await members.awaitService(standby.machines);
    },
  },

  "a fence that falls": { hasOneGuard: true, beforeDetach: disarm },

  "the loss of etcd": {
    hasErrors: true,
    prepare(world, etcd) {
      etcd.apply("LeaseGrant", kept);
      etcd.apply("Put", { key: kept.key, value: kept.key, lease: kept.ID });
      const renew = () => {
        etcd.LeaseKeepAlive(kept);
        world.env.clock.after(1000, renew);
      };
      renew();
    },
    async beforePromotion({ etcd, standby, programs, members }) {
      await members.awaitService(standby.machines);
      programs.usesEtcd = false;
      etcd.crash();
      await members.awaitRefusal(standby.machines);
    },
    async afterPromotion({ world, standby, programs }) {
      const hasEnded = async () =>
        (await programs.call(standby.machines[0], "Range", { key: kept.key }))?.count === 0n;
      await world.sleep(1000 * Number(kept.TTL) - 500);
      assert(!(await hasEnded()), "a lease gets its full time to live after a forced promotion");
      await world.until("the lease of a dead holder ends", hasEnded, 5000);
    },
  },
};

/** Cuts these members off from etcd, and from nothing else, until the result is disposed. */
export function partition({ world, etcd }: Scene, machines: readonly Machine[]): Disposable {
  const mode = world.prng.pick(["hold", "drop", "silent"]);
  world.tell(`fault: ${machines.map(({ name }) => name)} cannot reach etcd (${mode})`);
  world.count("partition between etcd and members");
  world.between(machines, [etcd], (from, to) => world.net.cut(from, to, mode));
  return { [Symbol.dispose]: () => world.between(machines, [etcd], (from, to) => world.net.heal(from, to)) };
}

async function cutOffOne(scene: Scene): Promise<void> {
  const { world, standby, programs, members } = scene;
  const victim = (world.prng.chance(3, 4) && standby.leader) || world.prng.pick(standby.machines);
  const others = standby.machines.filter((machine) => machine !== victim);
  using _ = partition(scene, [victim]);
  if (world.prng.chance(1, 2)) {
    const plan = await world.ask(standby, { type: "plan" }, 30_000);
    const isKnown = plan instanceof Error || plan.obstacle === undefined || plan.isOtherRunning;
    assert(isKnown, "nobody calls etcd dead while a member reaches it");
  }
  // A refusal for a lag can come first, and end before the member has missed etcd for 5 s.
  await members.awaitRefusal([victim], "This member cannot reach etcd");
  const goesOn = "one member's network does not stop the standby";
  await world.until(goesOn, () => programs.call(others[0], "Put", { key: toUtf8("probe") }), 30_000);
  await members.awaitService(others, goesOn);
}

async function cutOffAll(scene: Scene): Promise<void> {
  const { world, standby, members } = scene;
  const termOf = () => standby.machines[0].member.db.term;
  const term = termOf();
  using _ = partition(scene, standby.machines);
  await members.awaitRefusal(standby.machines);
  await world.sleep(16_000);
  assert(termOf() === term, "the leadership does not circle when no member reaches etcd");
}

/** An operator disarms NOSPACE alone, which removes the guard by accident, or all alarms, to go back to etcd. */
async function disarm(scene: Scene): Promise<void> {
  const { world, etcd, standby } = scene;
  const { prng } = world;
  const isCut = standby.machines.length > 1 && prng.chance(1, 4);
  using _ = isCut ? partition(scene, [standby.leader]) : undefined;
  const [goesBack, fencedAt] = [prng.chance(1, 2), etcd.revision];
  world.count(goesBack ? "all alarms disarmed" : "NOSPACE disarmed");
  etcd.isDisarmed = true;
  for (const each of etcd.alarms.list)
    if (goesBack || each.alarm === spaceAlarm) etcd.Alarm({ action: alarmAction.deactivate, ...each });
  await world.sleep(prng.int(0, 600));
  // The renewal of the fence begins with NOSPACE, which already refuses a put.
  if (!etcd.alarms.isFenced && prng.chance(2, 3) && !etcd.alarms.isCapped)
    etcd.apply("Put", { key: toUtf8("forgotten"), value: toUtf8("write"), lease: 0n });
  if (!goesBack) await world.until("a fence that has fallen is renewed", () => etcd.alarms.isFenced);
  if (goesBack || etcd.revision > fencedAt) await awaitSplitBrain(scene);
  await world.sleep(1500);
  assert(!goesBack || etcd.fences.size === 0, "an operator who has gone back to etcd is not fenced again");
}

export function awaitSplitBrain({ world, standby }: Scene): Promise<void> {
  const isLoud = ({ member }) => member.standby.record.trouble?.kind === "two primaries";
  return world.until("a primary is not healthy while etcd has moved on", () =>
    standby.machines.every(isLoud),
  );
}
