// This program never runs. It is compiled against the packed package, and fails if a result has another type.
import {
  compare,
  type FoundRange,
  type KeyRecord,
  makeKVClient,
  operations,
  type ScannedRecord,
} from "kvraft";

type Found = KeyRecord | undefined;
const client = makeKVClient("kvraft://a:1");

const branched = await client
  .transaction()
  .if(compare.valueOf("door").is("open"), compare.createdOf("window").is(0))
  .then(operations.put("door", "closed"), operations.add("visits", 2), operations.get("door"))
  .else(operations.get("door"), operations.count({ prefix: "" }));
if (branched.isTrue) branched.results satisfies readonly [undefined, bigint, Found];
else {
  branched.results satisfies readonly [Found, number];
  // @ts-expect-error The else branch has two operations.
  branched.results[2];
}

const { isTrue, results } = await client
  .transaction()
  .then(
    operations.delete("a"),
    operations.range({ start: "a2", keysOnly: true }),
    operations.put("b", "new", { returnsPrevious: true }),
    operations.delete("b", { returnsPrevious: true }),
    operations.deleteRange({ prefix: "a" }, { returnsPrevious: true }),
    operations.deleteRange({ prefix: "a" }),
  );
isTrue satisfies true;
results satisfies readonly [boolean, FoundRange, Found, Found, readonly ScannedRecord[], number];

// @ts-expect-error A text is no condition.
client.transaction().if("a");
// @ts-expect-error A text is no operation.
void client.transaction().then("a");
// @ts-expect-error A transaction without operations cannot run.
await client.transaction().if(compare.countOf("a").is(0));
// @ts-expect-error A number is no value.
compare.valueOf("a").is(1);
// @ts-expect-error A text is no revision.
compare.createdOf("a").is("1");
