import { enums, messages } from "../../../src/etcd-format/wire/schema.ts";

const integers = [0n, 1n, 2n, 5n, 1000n, 2n ** 31n, 2n ** 32n, 2n ** 53n, 2n ** 63n - 1n];

export function randomValue(prng, type, depth) {
  if (type.endsWith("[]"))
    return Array.from({ length: prng.int(0, 3) }, () => randomValue(prng, type.slice(0, -2), depth));
  if (type === "bool") return prng.chance(1, 2);
  if (type === "string")
    return prng.pick(["", "a", "b", "root", "admin", "\0", "é\n", "$2a$04$", "x".repeat(5000)]);
  if (type === "bytes")
    return prng.chance(1, 30)
      ? Buffer.alloc(70_000, 255)
      : Buffer.from(prng.pick(["", "\0", "a", "b", "a/", "\xff"]), "latin1");
  if (type === "uint32") return prng.pick([0, 1, 2 ** 32 - 1]);
  if (type === "uint64") return prng.pick(integers);
  if (type === "int64") return prng.pick(integers) * prng.pick([1n, 1n, 1n, -1n]);
  if (type in enums) return prng.int(-1, enums[type].length);
  const fields = Object.entries(messages[type]).filter(() => depth < 6 && prng.chance(1, 2));
  const camelCase = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
  return Object.fromEntries(
    fields.map(([name, [, inner]]) => [camelCase(name), randomValue(prng, inner, depth + 1)]),
  );
}
