// Goal: after each security runbook and a rotation of the key, as the manual has them, a failover leaves one primary.
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { cleanUp } from "../../support/processes/processes.ts";
import { consoleBlocks, isExpected, type Step } from "../console-blocks.ts";
import { root } from "../page-shell.ts";
import { SecureSite } from "./secure-sites.ts";

afterAll(cleanUp);

/** Returns the sections of a page by their titles. */
function sectionsOf(page: string): Record<string, string> {
  const sections = readFileSync(join(root, "docs", page), "utf8")
    .split(/^#+ /m)
    .slice(1);
  return Object.fromEntries(sections.map((text) => [text.slice(0, text.indexOf("\n")), text]));
}

const [standby, tls, erasing] = ["standby.md", "reference/tls.md", "reference/erasing.md"].map(sectionsOf);
const incidents = { ...sectionsOf("reference/incidents.md"), "Purge a secret": erasing["Purge a secret"] };
const stepsOf = (text: string) => consoleBlocks(text).flat();
const sessionOf = (text: string) => consoleBlocks(text, "shell-session").flat();

async function type(site: SecureSite, { command, expected }: Step): Promise<string> {
  const output = await site.run(command.replace("127.0.0.1:5001", site.address));
  // The page's example has no user for a standby.
  const shown = output.replace("standby\tadmin\n", "");
  expect(isExpected(expected, shown), `$ ${command}\n${output}`).toBe(true);
  return output;
}

/** The operator of a primary and its standby. */
class Operator {
  readonly primary: SecureSite;
  readonly standby: SecureSite;
  readonly sharesKey: boolean;
  readonly hasUrl: boolean;

  constructor(fields: Pick<Operator, "primary" | "standby" | "sharesKey" | "hasUrl">) {
    Object.assign(this, fields);
  }

  get both(): SecureSite[] {
    return [this.primary, this.standby];
  }

  otherOf(site: SecureSite): SecureSite {
    return site === this.primary ? this.standby : this.primary;
  }

  /** Types a session whose comments say at which site, and what to copy. */
  async typeSession(steps: readonly Step[]): Promise<void> {
    let sites: SecureSite[] = [];
    for (const step of steps) {
      const [, name, newName] = /^# Copy (\S+) to the other site(?:, as (\S+))?\.$/.exec(step.command) ?? [];
      if (name !== undefined) for (const site of sites) site.copyTo(this.otherOf(site), name, newName);
      else if (step.command.startsWith("#"))
        sites = { "# At both sites:": this.both, "# At the primary:": [this.primary] }[step.command];
      else for (const site of sites) await type(site, step);
    }
  }

  /** Renews the login only if `text` says so. */
  async renewLogin(text: string, steps = sessionOf(standby["Renew the login"])): Promise<void> {
    if (this.hasUrl && text.includes("#renew-the-login")) await this.typeSession(steps);
  }

  /** Makes the key `name` by `make`, at each site that has a key of its own. */
  async newKey(name: string, make: (site: SecureSite) => Promise<unknown>): Promise<void> {
    await make(this.primary);
    if (this.sharesKey) this.primary.copyTo(this.standby, name);
    else await make(this.standby);
  }

  async setUp(): Promise<void> {
    for (const step of stepsOf(incidents["Security runbooks"])) await type(this.primary, step);
    await this.standby.configure();
    if (this.sharesKey) this.primary.copyTo(this.standby, "cluster.key");
    const text = standby["Sites with different keys"];
    if (this.hasUrl) await this.typeSession(sessionOf(text));
    const withUrl = /^standby: .*/m.exec(text)[0];
    const setting = !this.hasUrl
      ? "standby: {of: OTHER_SITE}"
      : this.sharesKey
        ? withUrl.replace(/, ca: [^}]*/, "")
        : withUrl;
    for (const site of this.both)
      await site.setStandby(setting.replace("OTHER_SITE", `"${this.otherOf(site).url}"`));
    await this.primary.restart();
    await this.standby.start();
  }

  async rotateKey(): Promise<void> {
    for (const item of tls["A cluster key"].match(/^\d\. .*/gm)) {
      const [command, keys] = [/`(kvraft .*?)`/.exec(item)?.[1], /`(clusterKey: .*?)`/.exec(item)?.[1]];
      if (command !== undefined) await this.newKey("next.key", (site) => site.run(command));
      if (keys !== undefined) for (const site of this.both) await site.useKeys(keys);
      await this.renewLogin(item);
    }
  }

  /** A connection from before a change hides an outdated login, so both sites restart. */
  async checkAfterRestart(): Promise<void> {
    for (const site of this.both) await site.restart();
    await this.standby.follows(this.primary);
    for (const site of this.both) await site.isHealthy();
  }
}

const runbooks: Record<string, (operator: Operator, text: string) => Promise<void>> = {
  async "Somebody leaves"(operator, text) {
    for (const step of stepsOf(text)) await type(operator.primary, step);
    await operator.renewLogin(text);
    await operator.standby.shows("kvraft user list", /^billing/);
    // The restore of this backup reverts the passwords that the next runbook changes.
    await operator.primary.run("kvraft snapshot save backup.kvraft");
  },

  async "Replace a leaked key"(operator, text) {
    const [makeKey, ...steps] = stepsOf(text);
    await operator.newKey("cluster.key", (site) => type(site, makeKey));
    const health = steps.findIndex(({ command }) => command.startsWith("kvraft health"));
    // Sites with different keys do not trust each other before the last step.
    if (!operator.sharesKey)
      steps[health] = { ...steps[health], expected: ["...1 of 1 members answer...", "..."] };
    for (const [at, step] of steps.entries())
      await Promise.all(
        (at <= health + 1 ? operator.both : [operator.primary]).map((site) => type(site, step)),
      );
    await operator.renewLogin(text);
  },

  async "After a restore"(operator, text) {
    const { primary, standby: second } = operator;
    await primary.stop();
    await primary.run("mv data data.old; kvraft snapshot restore backup.kvraft kvraft.yml; rm -r data.old");
    await primary.start();
    await primary.shows("kvraft user list", /^billing/);
    for (const step of stepsOf(text)) await type(primary, step);
    await second.stop();
    await second.run("rm -r data");
    await operator.renewLogin(text, sessionOf(standby["Renew the login"]).slice(0, -1));
    await second.start();
  },

  async "Purge a secret"({ primary, standby: second }, text) {
    // The first block only starts the servers of the example.
    const [store, search, purge, ...rest] = consoleBlocks(text)[1];
    await type(primary, store);
    primary.copyTo(second, "secret.txt");
    for (const site of [primary, second]) await site.shows(search.command, /^data\//);
    const expected = purge.expected.map((line) => line.replace("All 3 members have", "The member has"));
    const [, revision] = /up to revision (\d+)/.exec(await type(primary, { ...purge, expected }));
    const command = /`(kvraft compact --purge REVISION)`/.exec(text)[1].replace("REVISION", revision);
    expect(await second.run(command)).toContain("The member has purged");
    for (const site of [primary, second]) for (const step of rest) await type(site, step);
  },
};

test("each runbook is followed here", () => {
  expect(Object.keys(runbooks)).toEqual(Object.keys(incidents).slice(1));
});

test.each([
  ["share a key", { sharesKey: true, hasUrl: false }],
  ["share a key and a URL", { sharesKey: true, hasUrl: true }],
  ["have different keys", { sharesKey: false, hasUrl: true }],
])(
  "sites that %s stay protected through all runbooks and a rotation of the key",
  async (_, login) => {
    await using primary = new SecureSite();
    await using second = new SecureSite();
    const operator = new Operator({ primary, standby: second, ...login });
    await operator.setUp();
    await second.follows(primary);
    for (const [title, follow] of Object.entries(runbooks)) {
      await follow(operator, incidents[title]);
      await second.follows(primary);
      await operator.checkAfterRestart();
    }
    await operator.rotateKey();
    await operator.checkAfterRestart();
    await second.failsOver(primary);
  },
  600_000,
);
