// Compiled by strict TypeScript against the packed package, and then run: the types and errors of three schema libraries.
import assert from "node:assert/strict";
import { type } from "arktype";
import { type Collection, deleteKey, type KeySpace, makeKVClientFromEnv } from "kvraft-client";
import * as v from "valibot";
import { z } from "zod";

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
type Input = { sizes: string[] };
type Output = { sizes: number[] };

function lengthOf(text: string): number {
  if (text === "throw") throw new Error("the transform has thrown");
  return text.length;
}

await using client = makeKVClientFromEnv({ timeoutMs: 60_000 });
const space: KeySpace = (client satisfies KeySpace).namespace("schemas/");
const zod = space.collection("zod/", z.object({ sizes: z.array(z.string().transform(lengthOf)) }));
const valibot = space.collection(
  "valibot/",
  v.object({ sizes: v.array(v.pipe(v.string(), v.transform(lengthOf))) }),
);
const ark = space.collection("ark/", type({ sizes: type("string").pipe(lengthOf).array() }));
const [typed, untyped] = [client.collection<Input>("a/"), client.collection("a/")];
true satisfies Same<typeof zod, Collection<Output, Input>>;
true satisfies Same<typeof valibot, Collection<Output, Input>>;
true satisfies Same<typeof ark, Collection<Output, Input>>;
true satisfies Same<typeof typed, Collection<Input, Input>>;
true satisfies Same<typeof untyped, Collection<unknown, unknown>>;

for (const [name, collection] of Object.entries({ zod, valibot, ark })) {
  await space.putJson(`${name}/a`, { sizes: ["x"], newer: true });
  await collection.update("a", (value) => ({ ...value, sizes: [...value!.sizes, "yy"] }));
  assert.deepEqual(await space.getJson(`${name}/a`), { sizes: ["x", "yy"], newer: true });
  const found = await collection.get("a");
  true satisfies Same<typeof found, Output | undefined>;
  assert.deepEqual(structuredClone(found)?.sizes, [1, 2]);

  // @ts-expect-error: a write takes the schema's input.
  const error = await collection.put("b", { sizes: ["x", 2] }).catch((error) => error);
  assert.deepEqual([error.code, error.key], ["NotValid", `schemas/${name}/b`]);
  assert.deepEqual(error.issues, [{ message: error.issues[0].message, path: ["sizes", 1] }]);
  assert.match(error.message, /^Cannot put "schemas\/\w+\/b": .*sizes\.1: .*string/);

  await space.putJson(`${name}/c`, { sizes: ["throw"] });
  const invalid: unknown[] = [];
  const live: ReadonlyMap<string, Output> = await collection.cache({
    onInvalid: ({ key }) => invalid.push(key),
  });
  assert.deepEqual([[...live.keys()], invalid], [["a"], [`schemas/${name}/c`]]);

  await client.transact(async (tx) => {
    const entry = await tx
      .collection(collection)
      .modify("a", (value) => value && { ...value, sizes: ["zzz"] });
    true satisfies Same<NonNullable<typeof entry>["value"], Output>;
  });
  assert.deepEqual(await space.getJson(`${name}/a`), { sizes: ["zzz"], newer: true });
  await collection.put("e", { sizes: ["x"], password: "secret" } as Input);
  // ArkType keeps unknown fields in its output.
  assert.equal((await space.get(`${name}/e`))?.includes("secret"), name === "ark");
  await collection.update("e", () => deleteKey);

  await using me = await collection.register("d", { sizes: [] });
  // @ts-expect-error: so does a registration.
  await assert.rejects(me.update({ sizes: [1] }), { code: "NotValid" });
  console.log(name);
}

// A schema that renames what it checks needs storeAsGiven.
for (const schema of [
  v.pipe(
    v.object({ nick: v.string(), name: v.optional(v.string()), more: v.optional(v.unknown()) }),
    v.transform(({ nick, name }) => ({ label: nick || name })),
  ),
  type({ nick: "string", "name?": "string", "more?": "unknown" }).pipe((user) => ({
    label: user.nick || user.name,
  })),
]) {
  const user = { nick: "al", name: "Alice", more: { x: 1 } };
  await assert.rejects(space.collection("users/", schema).put("a", user), TypeError);
  await space.collection("users/", schema, { storeAsGiven: true }).put("a", user);
  assert.deepEqual(await space.getJson("users/a"), user);
}
