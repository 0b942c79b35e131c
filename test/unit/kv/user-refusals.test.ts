import { expect, test } from "bun:test";
import { refusalTextsOf, userRefusalOf } from "../../../src/kv/users/refusals.ts";

test("the texts of refused changes of users are replicated state, so they stay, and each has one code", () => {
  const change = { user: "rita", role: "shop" };
  const texts = refusalTextsOf(change);
  expect(Object.values(texts).map((text) => userRefusalOf(change, text))).toEqual(Object.keys(texts));
  const { rotationConflict, ...ofLevel9 } = texts;
  const { passwordChanged, noPassword, noRotation, ...ofLevel8 } = ofLevel9;
  expect(Bun.hash.crc32(JSON.stringify(ofLevel8))).toMatchInlineSnapshot(`2343833085`);
  expect(Bun.hash.crc32(JSON.stringify(ofLevel9))).toMatchInlineSnapshot(`3087413257`);
  expect(Bun.hash.crc32(JSON.stringify(texts))).toMatchInlineSnapshot(`3282626509`);
});
