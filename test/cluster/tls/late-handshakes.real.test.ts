import { expect, test } from "bun:test";
import { envWith, newClientEnd } from "../../../src/client/client-ends.ts";
import { until } from "../../support/wait.ts";

test.each([
  [
    "with TLS doubles the time of each handshake that follows a late one, three times",
    {},
    [20, 40, 80, 160, 160],
  ],
  ["without TLS keeps the time of its handshakes", undefined, [20, 20, 20, 20, 20]],
])("a client %s", async (_, tls, wanted) => {
  using silent = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const limitsMs = [];
  const end = newClientEnd({ host: "127.0.0.1", port: silent.port }, envWith(tls), undefined, {
    connectTimeoutMs: 20,
    onDialFailed: ({ text }) => {
      // On a busy machine, the time may end before the connection is open, which starts the count again.
      if (text.includes("it accepted")) limitsMs.push(Number(/within (\d+) ms/.exec(text)[1]));
      else limitsMs.length = 0;
    },
  });
  await until("five handshakes have timed out", () => {
    end.connect();
    return limitsMs.length >= wanted.length;
  });
  await end.close();
  expect(limitsMs.slice(0, wanted.length)).toEqual(wanted);
});
