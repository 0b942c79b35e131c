/** What the user's roles allow. The server enforces it; the pages use it to ask for nothing that would be refused. */
import { escaped, parseHex } from "../byte-text.ts";
import {
  covers,
  type HexRange,
  hasKeys,
  intersection,
  isPrefix,
  onlyKeyOf,
  rangeOf,
  type Scope,
  scopeOfPermission,
} from "./scope.ts";

/** Also has the field `key` or `prefix`, or the fields `start` and `end`. */
export interface Permission {
  readonly access: string;
}

export interface Grant extends Permission {
  readonly scope: Scope;
  readonly range: HexRange;
}

const everything = [{ access: "readwrite", prefix: "" }];

const order = (a: string, b: string): number => (a < b ? -1 : Number(a > b));

/** Joins sorted ranges that overlap or touch, as the server does. */
function joined(grants: readonly Grant[]): HexRange[] {
  const ranges: HexRange[] = [];
  for (const { range } of grants) {
    const last = ranges.at(-1);
    if (last === undefined || last.end < range.start) ranges.push(range);
    else if (last.end < range.end) ranges[ranges.length - 1] = { start: last.start, end: range.end };
  }
  return ranges;
}

/** Returns the keys that are in both lists. Each list must be sorted, and its ranges must not overlap. */
function intersections(a: readonly HexRange[], b: readonly HexRange[]): HexRange[] {
  const ranges: HexRange[] = [];
  for (let atA = 0, atB = 0; atA < a.length && atB < b.length;) {
    ranges.push(intersection(a[atA]!, b[atB]!));
    if (a[atA]!.end < b[atB]!.end) atA++;
    else atB++;
  }
  return ranges.filter(hasKeys);
}

export class Rights {
  readonly isAdmin: boolean;
  /** In the order of their keys. A grant comes before those that it contains. */
  readonly grants: readonly Grant[];
  readonly readable: readonly HexRange[];
  readonly #writable: readonly HexRange[];
  /** The console reads a key before it writes it, so it can change only keys with both permissions. */
  readonly #editable: readonly HexRange[];

  /** The defaults are for a server that names no permissions: authentication is disabled, or it is an earlier release. */
  constructor(isAdmin = true, permissions: readonly Permission[] = everything) {
    this.isAdmin = isAdmin;
    this.grants = permissions
      .map((permission): Grant => {
        const scope = scopeOfPermission(permission);
        return { access: permission.access, scope, range: rangeOf(scope) };
      })
      .sort((a, b) => order(a.range.start, b.range.start) || order(b.range.end, a.range.end));
    this.readable = joined(this.grants.filter(({ access }) => access !== "write"));
    this.#writable = joined(this.grants.filter(({ access }) => access !== "read"));
    this.#editable = intersections(this.readable, this.#writable);
  }

  get mayWriteAny(): boolean {
    return this.#writable.length > 0;
  }

  mayRead(scope: Scope): boolean {
    const wanted = rangeOf(scope);
    return this.readable.some((range) => covers(range, wanted));
  }

  mayEdit(scope: Scope): boolean {
    const wanted = rangeOf(scope);
    return this.#editable.some((range) => covers(range, wanted));
  }

  /** Returns the largest scopes that the user may read among the keys with this prefix. */
  readableWithin(prefix: string): Scope[] {
    if (this.mayRead({ prefix })) return [{ prefix }];
    const wanted = rangeOf({ prefix });
    const scopes: Scope[] = [];
    let reached = "";
    for (const { access, scope, range } of this.grants) {
      const part = intersection(range, wanted);
      if (access === "write" || !hasKeys(part) || part.end <= reached) continue;
      reached = part.end;
      scopes.push(isPrefix(scope) || onlyKeyOf(scope) !== undefined ? scope : { ...scope, prefix });
    }
    return scopes;
  }

  /** Returns the start of a name for a new key, within `scope` if possible. Undefined if the user can add no key. */
  newKeyNear(scope: Scope): string | undefined {
    const wanted = rangeOf(scope);
    const near = this.#editable.map((each) => intersection(each, wanted)).filter(hasKeys);
    // The key of a grant on a single key usually exists already.
    const ranges = [...near, ...this.#editable];
    const range = ranges.find(({ start, end }) => end !== `${start}00`) ?? ranges[0];
    return range && escaped(parseHex(range.start));
  }
}
