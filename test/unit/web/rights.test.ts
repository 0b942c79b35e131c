import { expect, test } from "bun:test";
import { KeySet } from "../../../src/kv/users/key-set.ts";
import { compareBytes } from "../../../src/lib/bytes.ts";
import { jsonField } from "../../../src/protocols/json/records.ts";
import { isInRange, type KeyRange, rangeOfKey, rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { Rights } from "../../../web/access/rights.ts";
import { covers, nameOf, rangeOf, scopeOfKey } from "../../../web/access/scope.ts";
import { escaped, unescaped } from "../../../web/byte-text.ts";
import { processorMs } from "../../support/processor-time.ts";

// Goal: the console offers exactly what the server's rules allow.

const keys = ["", "a", "a ", "a/", "a/b", "a\\xff", "b", "c", "\\xff"].map(unescaped);
const shapes: { json: object; range: KeyRange }[] = keys.flatMap((start, at) => {
  const end = keys[at + 2];
  return [
    { json: jsonField("key", start), range: rangeOfKey(start) },
    { json: jsonField("prefix", start), range: rangeOfPrefix(start) },
    { json: { ...jsonField("start", start), ...(end && jsonField("end", end)) }, range: { start, end } },
  ];
});

test("for each pair of permissions, the console agrees with the server", () => {
  expect(keys.toSorted(compareBytes)).toEqual(keys);
  const wrong: string[] = [];
  for (const a of shapes)
    for (const b of shapes) {
      const rights = new Rights(false, [
        { access: "read", ...a.json },
        { access: "readwrite", ...b.json },
        { access: "write", prefix: "b" },
      ]);
      const readable = new KeySet([a.range, b.range]);
      const writable = new KeySet([b.range, rangeOfPrefix(unescaped("b"))]);
      const roots = rights.readableWithin("a").map(rangeOf);
      for (const key of keys) {
        const [prefix, range] = [escaped(key), rangeOfPrefix(key)];
        const isOffered = roots.some((root) => covers(root, rangeOf(scopeOfKey(prefix))));
        const agrees =
          rights.mayRead({ prefix }) === readable.covers(range) &&
          rights.mayEdit({ prefix }) === (readable.covers(range) && writable.covers(range)) &&
          rights.mayEdit(scopeOfKey(prefix)) === (readable.has(key) && writable.has(key)) &&
          isOffered === (readable.has(key) && isInRange(rangeOfPrefix(unescaped("a")), key)) &&
          rights.readableWithin(prefix).every((scope) => rights.mayRead(scope));
        if (!agrees) wrong.push(JSON.stringify([a.json, b.json, prefix]));
      }
    }
  expect(wrong).toEqual([]);
});

test("the tree leaves out a permission that another one contains, and a new key begins where it may be written", () => {
  const rights = new Rights(false, [
    { access: "readwrite", prefix: "teams/shop/own/" },
    { access: "read", prefix: "teams/shop/" },
    { access: "read", key: "teams/shop/a" },
    { access: "read", prefix: "teams/shop/" },
    { access: "write", prefix: "inbox/" },
    { access: "read", start: "m", end: "p" },
  ]);
  expect(rights.readableWithin("").map(nameOf)).toEqual(["m … p", "teams/shop/"]);
  expect(["", "teams/shop/own/x/", "inbox/"].map((prefix) => rights.newKeyNear({ prefix }))).toEqual([
    "teams/shop/own/",
    "teams/shop/own/x/",
    "teams/shop/own/",
  ]);
});

test("the work for a login grows with its grants, and not with their pairs", () => {
  const msFor = (length) => {
    const permissions = Array.from({ length }, (_, at) => ({ access: "readwrite", prefix: `team${at}/` }));
    const once = () => {
      const startMs = processorMs();
      expect(new Rights(false, permissions).mayEdit({ prefix: `team${length - 1}/` })).toBe(true);
      return processorMs() - startMs;
    };
    return Math.min(once(), once(), once());
  };
  // Twenty times the grants are 400 times the pairs.
  expect(msFor(6000) / msFor(300)).toBeLessThan(100);
});
