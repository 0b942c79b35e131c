// The tests and the servers in their process use these features, which Node.js 20 lacks. The client must not use them:
// client-on-node.test.ts checks that with the compiler.
import { newPromise } from "../../../../src/env/new-promise.ts";

Object.assign(Promise, { withResolvers: newPromise });
Object.assign(Array, {
  async fromAsync(items: AsyncIterable<unknown>, map = (item: unknown) => item) {
    const all = [];
    for await (const item of items) all.push(map(item));
    return all;
  },
});
