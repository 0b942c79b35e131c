import { expect, test } from "bun:test";
import { formatAddresses } from "../../../src/address/address.ts";
import { clientArgumentsOf } from "../../../src/client/client-variables.ts";

test("no variables give the servers of kvraft dev, and options override the variables", () => {
  expect(clientArgumentsOf({}, {})).toEqual([
    [5001, 5002, 5003].map((port) => ({ host: "127.0.0.1", port })),
    { guessesServers: true },
  ]);
  const variables = {
    KVRAFT_ENDPOINTS: "https://a:1/",
    KVRAFT_USER: "ada",
    KVRAFT_PASSWORD: "p",
    KVRAFT_CACERT: "ca",
  };
  expect(clientArgumentsOf(variables, { user: "bob" })).toEqual([
    [{ host: "a", port: 1 }],
    { user: "bob", password: "p", tls: { ca: "ca" } },
  ]);
  expect(clientArgumentsOf(variables, { token: "t", tls: {} })[1]).toEqual({ token: "t", tls: {} });
});

test.each([
  [{ KVRAFT_ENDPOINTS: "db1:x" }, /KVRAFT_ENDPOINTS.*host:port/],
  [{ KVRAFT_ENDPOINTS: "kvraft://ada:secret@db1:1" }, /^(?!.*secret).*KVRAFT_ENDPOINTS/],
  [{ KVRAFT_ENDPOINTS: "https://db1:1" }, /https needs TLS/],
  [{ KVRAFT_USER: "ada" }, /needs both/],
  [{ KVRAFT_PASSWORD: "p" }, /needs both/],
  [{ KVRAFT_USER: "ada", KVRAFT_PASSWORD: "p", KVRAFT_PASSWORD_FILE: "f" }, /unset one/],
  [{ KVRAFT_USER: "ada", KVRAFT_PASSWORD_FILE: "missing" }, /"missing" does not exist/],
  [{ KVRAFT_USER: "ada", KVRAFT_PASSWORD: "p\n" }, /more than one line/],
  [{ KVRAFT_USER: "ada\r", KVRAFT_PASSWORD: "p\r" }, /KVRAFT_USER: it has a line break/],
  [{ KVRAFT_URL: '"kvrafts://ada:secret@db1"' }, /^(?!.*secret).*begins with a quote/],
  [{ KVRAFT_URL: "'kvrafts://ada:secret@db1?ca=x'" }, /^(?!.*secret).*begins with a quote/],
  [{ KVRAFT_CERT: "c" }, /KVRAFT_KEY_FILE/],
  [{ KVRAFT_INSECURE_SKIP_VERIFY: "no" }, /true or false/],
])("the variables %j are refused", (variables, message) => {
  expect(() => clientArgumentsOf(variables, {})).toThrow(message);
});

test("a host without a port in KVRAFT_ENDPOINTS has the default port, as for the command", () => {
  const [servers] = clientArgumentsOf({ KVRAFT_ENDPOINTS: "kvraft://db1,db2:5002,[::1]" }, {});
  expect(formatAddresses(servers)).toBe("db1:5001 db2:5002 [::1]:5001");
});
