import { expect, test } from "bun:test";
import { agreeOnKey } from "../../../src/backup/schedule/key-agreement.ts";

const voter = (publicKey) => ({ publicKey });

test.each([
  ["a voter's own key is adopted while the others are silent", undefined, "a", true, ["silent"], "a"],
  [
    "a member adopts the key of a voter that would not commit it itself",
    undefined,
    undefined,
    true,
    [voter("a")],
    "a",
  ],
  ["a learner's key is not adopted", undefined, "a", false, [voter(undefined)], undefined],
  ["a key stays while a voter has it", "a", undefined, true, [voter(undefined), voter("a")], "a"],
  ["a key stays while a voter is silent", "a", "b", true, [voter("b"), "silent"], "a"],
  ["a voter without backups has no say", "a", "b", true, [voter("b"), undefined], "b"],
])("%s", async (_, before, own, isVoter, voters, after) => {
  const record = {
    value: { publicKey: before, writerCount: 0 },
    async update(change) {
      this.value = change(this.value) ?? this.value;
    },
  };
  const hasChanged = await agreeOnKey({ publicKey: own }, voters, record, () => ({ isVoter, revision: 1 }));
  expect([record.value.publicKey, hasChanged]).toEqual([after, after !== before]);
});
