import { expect, test } from "bun:test";
import { advice, inEtcdDialect } from "../../../src/lib/advice.ts";
import { replaceNodeAdvice } from "../../../src/lib/error.ts";
import { folderAdvice } from "../../../src/replica/boots/set-back-advice.ts";

test("each piece of advice has a wording for etcd", () => {
  const { setting, ...pieces } = advice;
  const texts = Object.values(pieces).map((piece) => (typeof piece === "string" ? piece : piece("1", "2")));
  for (const text of [...texts, setting("etcd.listen"), replaceNodeAdvice, folderAdvice("ab12", undefined)]) {
    expect(inEtcdDialect(false)(text)).not.toBe(text);
    expect(inEtcdDialect(false)(text)).not.toMatch(/kvraft|--join|"me"|dataDir|limits\.|empty/);
  }
});

test("a set-back member is wiped as its layout needs, and the warnings stay", () => {
  const text = folderAdvice("ab12", "/var/lib/etcd (old)");
  expect(inEtcdDialect(false)(text)).toMatch(
    /have a leader, replace member ab12: remove the folder "member".*keep every folder$/,
  );
  expect(inEtcdDialect(true)(text)).toContain("empty its --data-dir");
});
