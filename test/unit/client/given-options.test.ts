import { expect, test } from "bun:test";
import { type Address, formatAddress } from "../../../src/address/address.ts";
import {
  ClientEnd,
  clientEndsOf,
  getClientEnds,
  KvraftError,
  makeKVClient,
  tryConnect,
} from "../../../src/client/kv-client.ts";

// The arguments for a client are checked when the program passes them. Later, a wrong argument would look like a
// deadline that has passed, or like another failure.

const ends = () => clientEndsOf([{ host: "127.0.0.1", port: 9 }]);

test.each([
  ["nothing", undefined],
  ["an empty list", []],
  ["a mix of ends and addresses", [...ends(), { host: "127.0.0.1", port: 9 }]],
])("%s is no list of ends", (_, given) => {
  expect(() => makeKVClient(given as never)).toThrow(TypeError);
  expect(() => makeKVClient(given as never)).toThrow(
    "wanted a list with at least one end, for example clientEndsOf([{host, port}])",
  );
});

test.each([0, -1, Number.NaN, "100", Number.NEGATIVE_INFINITY, {}])(
  "%p is refused as a time limit",
  (timeoutMs) => {
    expect(() => makeKVClient(ends(), { timeoutMs: timeoutMs as number })).toThrow(TypeError);
    expect(() => makeKVClient(ends(), { timeoutMs: timeoutMs as number })).toThrow(
      "wanted a number of milliseconds above 0",
    );
  },
);

test("any number above 0 is a time limit, and so is Infinity", async () => {
  for (const timeoutMs of [1, 0.5, 1e15, Number.POSITIVE_INFINITY])
    await makeKVClient(ends(), { timeoutMs }).close();
});

test.each([
  ["a", 0],
  ["a", -1],
  ["a", 70_000],
  ["a", 1.5],
  ["a", Number.NaN],
  ["a", "5001"],
  ["a", undefined],
  ["", 1],
  ["a b", 1],
  ["[::1]", 1],
  ["127.0.0.256", 1],
  [undefined, 1],
  [7, 1],
])("host %p with port %p is refused as an address", async (host, port) => {
  const address = { host, port } as Address;
  expect(() => clientEndsOf([address])).toThrow(TypeError);
  expect(() => clientEndsOf([address])).toThrow("and a port from 1 to 65535");
  await expect(tryConnect(address)).rejects.toThrow("and a port from 1 to 65535");
});

test("a member whose id is not valid is refused before any request is sent", async () => {
  const client = makeKVClient(ends());
  for (const call of [client.transferLeadership("zzz"), client.changeMembers({ remove: ["zzz"] })])
    await expect(call).rejects.toMatchObject({ code: "ErrMembers", outcome: "refused" });
  await expect(client.snapshot({ from: { host: "a b", port: 1 } })).rejects.toThrow(TypeError);
  await client.close();
});

test("servers are given as a URL, as a list in one text, or as a list of addresses", () => {
  const forms = [
    "kvraft://a:1,[::1]:2",
    "KVRAFT://A:1,[::1]:2,A:1/",
    " a:1, [::1]:2\n",
    [{ host: "a", port: 1 }, "[::1]:2"],
  ];
  for (const form of forms) {
    const found = clientEndsOf(form);
    expect(found.map(({ address }) => formatAddress(address))).toEqual(["a:1", "[::1]:2"]);
    expect(found[0]).toBeInstanceOf(ClientEnd);
  }
});

test.each([
  "",
  "kvraft://",
  "kvraft://a",
  "kvraft://a:1,",
  "kvraft://a:1/db",
  "kvraft://a:1?tls",
  "http://a:1",
  "c.yml",
])("%p is refused as a URL", (url) => {
  expect(() => makeKVClient(url)).toThrow(TypeError);
  expect(() => makeKVClient(url)).toThrow("a URL looks like kvraft://db1:5001,db2:5001");
});

test("the error for a URL with a password does not show the password", () => {
  expect(() => clientEndsOf("kvraft://me:secret@a:1")).toThrow(/^(?!.*secret).*a user or a password/);
  expect(() => makeKVClient("kvrafts://me:secret@a:1,b:1".split(","))).toThrow(/^(?!.*secret).*host:port/);
  expect(() => getClientEnds("kvrafts://me:secret@a:1")).toThrow(/^(?!.*secret).*makeKVClient/);
  expect(() => makeKVClient("kvraft://me:secret@a:1", { token: "t" })).toThrow(/^(?!.*secret).*has a login/);
});

test("a missing configuration file is a KvraftError", () => {
  expect(() => getClientEnds("/no/such/client.yml")).toThrow(KvraftError);
});
