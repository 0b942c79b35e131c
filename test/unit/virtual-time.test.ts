import { expect, test } from "bun:test";
import { usesRealWorld } from "../virtual-time.ts";

const files = {
  "test/a/pure.ts": 'import { Raft } from "../../src/raft/raft.ts";\nimport { x } from "./circle.ts";',
  "test/a/circle.ts": 'import { y } from "./pure.ts";',
  "test/wait.ts": "await Bun.sleep(1);",
  "test/a/helper.ts": 'import {\n  until,\n} from "../wait.ts";',
};
const uses = (text) => usesRealWorld("test/a/b.test.ts", (file) => files[file] ?? text);

test("a test that sleeps, or imports a real environment, uses the real world", () => {
  expect(uses("setTimeout(done, 5);")).toBe(true);
  expect(uses('import { realEnv } from "../../src/env/real-env.ts";')).toBe(true);
});

test("a helper of a helper counts, unless only its types are imported", () => {
  expect(uses('import { x } from "./helper.ts";')).toBe(true);
  expect(uses('import type { X } from "./helper.ts";')).toBe(false);
});

test("helpers that only compute leave a test in virtual time, even if they import each other", () => {
  expect(uses('import { x } from "./pure.ts";')).toBe(false);
});
