import type { BackupStorage, StoredFile } from "../../env/storage/storage.ts";
import { assert } from "../../lib/assert.ts";
import {
  type BackupName,
  type ClusterName,
  clusterKeyOf,
  clusterPrefix,
  formatBackupName,
  parseBackupName,
} from "../backup-name.ts";
import { listChains, unabridged } from "../chain/chain-list.ts";
import { type Chain, chainsOf, lastNameOf, lastOfBranches } from "../chain/chains.ts";
import { chainPrefix, parseIncrementName } from "../chain/increment-name.ts";
import { Lineage } from "../chain/lineage.ts";
import { FileHeads, isGone } from "../file-heads.ts";
import type { ChainTip } from "./chain-writer.ts";
import type { ListedFile } from "./ownership.ts";
import { planRetention, type RetentionRule } from "./retention.ts";
import { SeenNames } from "./seen-names.ts";

/** A corrupt chain: one of its files is missing or incomplete. */
export interface Damage {
  /** The name of the chain's full backup. */
  readonly chain: string;
  readonly problem: string;
}

export interface Findings {
  readonly listedFiles: readonly ListedFile[];
  readonly damage?: Damage | undefined;
  /** Whether the storage has files of other incarnations. Undefined unless all names were listed since the last answer. */
  readonly hasRelatives?: boolean | undefined;
}

export interface RetentionPlan extends Findings {
  readonly fulls: readonly BackupName[];
  readonly waitMs?: number | undefined;
}

/** A takeover reads the ends of this many of the newest chains. An older chain is read before it is removed. */
const judgedChains = 3;
const judgedBranches = 8;
const tailPagesMax = 20;
/** Retention lists the storage again after this time if the listing lacks the newest backup. */
const relistMsMax = 20_000;
/** A text that sorts after every name of a backup file. */
const pastChain = "~";

/** Compares the files in the storage with the files that this cluster has written. Runs in the backup member's helper. */
export class StorageWatch {
  readonly #storage: () => Promise<BackupStorage>;
  readonly #heads: FileHeads;
  /** The names of the files that need no further check for a fork. */
  #seen = new SeenNames();
  /** The files of the present chain with their sizes, in the order of the chain. */
  #followed: { readonly full: BackupName; readonly sizes: Map<string, number> } | undefined;
  /** Where the next check resumes its listings: among all names, within the current chain, and at that chain's end. */
  #after = { all: "", chain: "", tail: "" };
  #hasRelatives = false;

  constructor(storage: () => Promise<BackupStorage>) {
    this.#storage = storage;
    this.#heads = new FileHeads(storage);
  }

  /** Records a file that this process has written. After a full backup, the checks follow that backup's chain. */
  async wrote(full: BackupName, { name, bytes }: StoredFile): Promise<void> {
    this.#seen.add(name);
    if (name === formatBackupName(full)) this.#follow(full, []);
    if (this.#followed !== undefined && name.startsWith(chainPrefix(this.#followed.full)))
      this.#followed.sizes.set(name, bytes);
  }

  async tryListing(cluster: ClusterName): Promise<void> {
    await (await this.#storage()).listPage(clusterPrefix(cluster), "");
  }

  /** Returns the address of the newest automatic backup of any cluster with another id. */
  async newestOfOthers({ clusterId }: ClusterName): Promise<string | undefined> {
    const storage = await this.#storage();
    const files = await storage.list(
      "kvraft-",
      (name) => (parseBackupName(name)?.clusterId ?? clusterId) !== clusterId,
    );
    const timeOf = ({ name }: StoredFile): number => parseBackupName(name)!.timeMs;
    const newest = files.sort((a, b) => timeOf(a) - timeOf(b)).at(-1);
    return newest && storage.addressOf(newest.name);
  }

  /** Lists all of the cluster's files, and finds the end of the newest chain. `last` is a full backup that should exist. */
  async survey(
    cluster: ClusterName,
    last: string | undefined,
    damaged: readonly string[],
  ): Promise<Findings & { readonly tip?: ChainTip | undefined }> {
    const storage = await this.#storage();
    const seen = new SeenNames();
    const { files, abridged } = await listChains(storage, clusterPrefix(cluster), (name) => seen.add(name));
    const chains = chainsOf(files, abridged);
    const own = chains.filter((chain) => isOf(cluster, chain.full));
    const byTime = own.toSorted((a, b) => a.full.timeMs - b.full.timeMs);
    const relatives = new Map(
      chains.flatMap(({ full, name }) => (name && !isOf(cluster, full) ? [[clusterKeyOf(full), name]] : [])),
    );
    const newest = new Set([...own.slice(-judgedChains), ...byTime.slice(-judgedChains)]);
    const listedFiles = await this.#sight([...[...newest].flatMap(endsOf), ...relatives.values()], false);
    for (const { name } of files) seen.add(name);
    this.#seen = seen;
    const findings = { listedFiles, hasRelatives: own.length < chains.length };
    if (last !== undefined && !files.some(({ name }) => name === last)) {
      const address = storage.addressOf(last);
      if (!(await isGone(storage, last))) throw new Error(`the storage does not list ${address} yet`);
      return { ...findings, damage: { chain: last, problem: `${address} is gone` } };
    }
    const sound = own.filter(({ name }) => name !== undefined && !damaged.includes(name));
    if (sound.length === 0) return findings;
    const chain = await unabridged(storage, await new Lineage(storage, this.#heads).newestOf(sound));
    const found = await this.#tipOf(chain, files.find(({ name }) => name === chain.name)!, storage);
    return {
      ...findings,
      ...(typeof found === "string" ? { damage: { chain: chain.name!, problem: found } } : { tip: found }),
    };
  }

  /** Lists the end of the current chain and all later names, plus the next page of the other names. */
  async check(cluster: ClusterName): Promise<Findings> {
    const storage = await this.#storage();
    const followed = this.#followed;
    const expected = [...(followed?.sizes ?? [])];
    const sizes = new Map<string, number>();
    const ranges: { readonly after: string; readonly last: string }[] = [];
    const list = async (prefix: string, after: string): Promise<string | undefined> => {
      const { files, next } = await storage.listPage(prefix, after);
      for (const { name, bytes } of files) sizes.set(name, bytes);
      ranges.push({ after, last: next ?? pastChain });
      return next;
    };
    const after = { ...this.#after };
    after.all = (await list(clusterPrefix(cluster), after.all)) ?? "";
    if (followed !== undefined && (after.all !== "" || this.#after.all !== "")) {
      const own = chainPrefix(followed.full);
      after.chain = (await list(own, after.chain)) ?? "";
      for (
        let from: string | undefined = after.tail, pages = 0;
        from !== undefined && pages < tailPagesMax;
        pages++
      ) {
        from = await list(clusterPrefix(cluster), from);
        // Skip ahead in another chain: its first incremental backups and its full backup are enough to detect a fork.
        if (from !== undefined && !from.startsWith(own)) from = from.replace(/\..*/s, ".k");
      }
    }
    const isListed = (name: string) => ranges.some(({ after, last }) => name > after && name <= last);
    let lost: string | undefined;
    for (const [name] of expected.filter(([name, bytes]) => isListed(name) && sizes.get(name) !== bytes))
      lost ??= sizes.has(name) || (await isGone(storage, name)) ? name : undefined;
    const listedFiles = await this.#sightNew([...sizes.keys()], cluster);
    const hasRelatives = this.#hasRelatives || [...sizes.keys()].some((name) => isRelative(cluster, name));
    this.#hasRelatives = hasRelatives && after.all !== "";
    if (followed === this.#followed)
      this.#after = { ...after, tail: tailOf(followed?.full, expected.at(-1)?.[0]) };
    const problem =
      lost && `${storage.addressOf(lost)} ${sizes.has(lost) ? "has changed its size" : "is gone"}`;
    return {
      listedFiles,
      damage: problem ? { chain: formatBackupName(followed!.full), problem } : undefined,
      hasRelatives: after.all === "" ? hasRelatives : undefined,
    };
  }

  /** Returns the last revision that a chain has without a gap. */
  async reachOf(full: BackupName): Promise<number> {
    return chainsOf(await (await this.#storage()).list(chainPrefix(full)))[0]?.reach.revision ?? 0;
  }

  /** Returns the chains that retention may remove, provided that no listed file shows a fork. */
  async planRetention(cluster: ClusterName, rule: RetentionRule): Promise<RetentionPlan> {
    const unseen: string[] = [];
    const { files, abridged } = await listChains(await this.#storage(), clusterPrefix(cluster), (name) => {
      if (!this.#seen.has(name)) unseen.push(name);
    });
    const own = chainsOf(files, abridged).filter(
      ({ full, name }) => name !== undefined && isOf(cluster, full),
    );
    const { chains, waitMs } = await planRetention(own, rule, this.#heads);
    const kept = own.filter((chain) => !chains.includes(chain) && !rule.damaged.includes(chain.name!));
    assert(chains.length === 0 || kept.length >= rule.keep, "retention leaves as many chains as backup.keep");
    const listedFiles = [
      ...(await this.#sight(chains.flatMap(endsOf), false)),
      ...(await this.#sightNew(unseen, cluster)),
    ];
    const isBehind = rule.current !== undefined && !own.some(({ name }) => name === rule.current);
    const relistMs = Math.min(rule.everyMs / 4, relistMsMax, waitMs ?? Infinity);
    return { listedFiles, fulls: chains.map(({ full }) => full), waitMs: isBehind ? relistMs : waitMs };
  }

  /** Removes a chain from its end, so that an interrupted removal leaves a shorter chain. */
  async removeChain(full: BackupName): Promise<void> {
    const storage = await this.#storage();
    const increments = (await storage.list(chainPrefix(full)))
      .map(({ name }) => name)
      .filter((name) => parseIncrementName(name.replace(/\.part$/, "")) !== undefined);
    for (const name of [...increments.sort().reverse(), formatBackupName(full)]) {
      await storage.remove(name);
      this.#heads.forget(name);
    }
    this.#seen.deleteChain(chainPrefix(full));
  }

  /** Returns the chain's last file, or an error text if the chain is corrupt, or undefined if it is otherwise unreadable. */
  async #tipOf(
    chain: Chain,
    file: StoredFile,
    storage: BackupStorage,
  ): Promise<ChainTip | string | undefined> {
    const { full, path, stranded } = chain;
    const address = storage.addressOf(file.name);
    if (stranded !== undefined) return `incremental backup ${path.length + 1} of ${address} is gone`;
    const names = [file.name, lastNameOf(chain)];
    const [first, last] = await this.#heads.readAll(names);
    for (const [at, head] of [first!, last!].entries())
      if (head.errorKind === "damaged" || head.errorKind === "missing")
        return `${storage.addressOf(names[at]!)} cannot be used: ${head.problem}`;
    if (
      first === undefined ||
      last === undefined ||
      first.errorKind !== undefined ||
      last.errorKind !== undefined
    )
      return undefined;
    if ((last.chain ?? first.checksum) !== first.checksum)
      return `${address} is not the backup that its incremental backups follow`;
    const bytes = path.reduce((sum, each) => sum + each.bytes, file.bytes);
    if (last.bytesBefore !== undefined && last.bytesBefore + path.at(-1)!.bytes !== bytes)
      return `a file of the chain of ${address} has changed its size`;
    this.#follow(full, [file, ...path]);
    const { checksum, revision, stamp } = last;
    const writerNumber = first.writer?.number ?? 0;
    return {
      full,
      name: names[1]!,
      chain: first.checksum,
      checksum,
      number: path.length,
      revision,
      ...(stamp !== undefined && { stamp }),
      bytes,
      writerNumber,
    };
  }

  #follow(full: BackupName, files: readonly StoredFile[]): void {
    this.#followed = { full, sizes: new Map(files.map(({ name, bytes }) => [name, bytes])) };
    this.#after = { all: this.#after.all, chain: "", tail: tailOf(full, files.at(-1)?.name) };
  }

  /** Reads the headers of new files: each full backup, and the last file of each branch of this incarnation. */
  async #sightNew(listed: readonly string[], cluster: ClusterName): Promise<ListedFile[]> {
    const names = listed.filter((name) => !this.#seen.has(name));
    const chains = chainsOf(names.map((name) => ({ name, bytes: 0 })));
    const listedFiles = await this.#sight(
      chains.flatMap((chain) => (isOf(cluster, chain.full) ? endsOf(chain) : (chain.name ?? []))),
      true,
    );
    for (const name of names) this.#seen.add(name);
    return listedFiles;
  }

  async #sight(names: readonly string[], isNew: boolean): Promise<ListedFile[]> {
    return (await this.#heads.readAll(names)).map((head, at) => {
      const name = names[at]!;
      const increment = parseIncrementName(name);
      const full = increment?.full ?? parseBackupName(name)!;
      // Do not cache the header of a file that another process has written, because the header is not needed again.
      if (isNew) this.#heads.forget(name);
      return { name, cluster: full, revision: (increment ?? full).revision, isNew, head };
    });
  }
}

function isOf(cluster: ClusterName, full: BackupName): boolean {
  return clusterKeyOf(full) === clusterKeyOf(cluster);
}

function isRelative(cluster: ClusterName, name: string): boolean {
  const full = parseBackupName(name);
  return full !== undefined && !isOf(cluster, full);
}

function endsOf({ name, increments, isAbridged }: Chain): string[] {
  const ends = isAbridged ? increments.slice(-1) : lastOfBranches(increments).slice(-judgedBranches);
  return [...(name === undefined ? [] : [name]), ...ends.map((each) => each.name)];
}

/** Returns a text that sorts just before all incremental backups that have the same number as the file `last`. */
function tailOf(full: BackupName | undefined, last = ""): string {
  return full === undefined ? "" : chainPrefix(full) + (/\.(\d+)-/.exec(last)?.[1] ?? "");
}
