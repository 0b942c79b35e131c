import { expect, test } from "bun:test";
import { advice, joined } from "../../../src/lib/advice.ts";
import { explanationOf, inDialect, KvraftError } from "../../../src/lib/error.ts";
import { directoryAdvice } from "../../../src/replica/boots/set-back-advice.ts";

test("each piece of advice has a wording for etcd", () => {
  for (const piece of Object.values(advice)) {
    const { kvraft, etcd, etcdFlat } = typeof piece === "function" ? piece("1", "2") : piece;
    for (const text of [etcd, etcdFlat]) {
      expect(text).not.toBe(kvraft);
      expect(text).not.toMatch(/kvraft|--join|"me"|dataDir|limits\.|empty /);
    }
    expect(etcdFlat).not.toContain('directory "member"');
  }
});

test("a set-back member is wiped as its layout needs, and the warnings stay", () => {
  expect(directoryAdvice("ab12", "/var/lib/etcd; old", "etcd")).toMatch(
    /have a leader, replace member ab12: move the directory "member" out.*keep every directory$/,
  );
  expect(directoryAdvice("ab12", "data", "etcdFlat")).toContain("move the contents of its --data-dir aside");
  expect(directoryAdvice("ab12", undefined, "etcd")).toContain("move the contents of its --data-dir aside");
});

test("an error keeps its advice on the way to another thread, and a user's text is never taken for advice", () => {
  const problem = `the key "${advice.otherDirectory.kvraft}" is wrong`;
  const sent = new KvraftError("LOCKED", { problem, advice: joined("stop it, or ", advice.otherDirectory) });
  const error = new KvraftError(sent.code, structuredClone(explanationOf(sent)));
  expect(error.message).toBe(`${problem}; stop it, or choose another dataDir`);
  expect(inDialect(error, undefined)).toBe(error);
  expect(inDialect(error, "etcd")).toMatchObject({
    code: "LOCKED",
    message: `${problem}; stop it, or choose another --data-dir`,
  });
});
