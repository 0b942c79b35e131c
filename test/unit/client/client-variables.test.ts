import { expect, test } from "bun:test";
import { formatAddresses } from "../../../src/address/address.ts";
import { clientArgumentsOf } from "../../../src/client/client-variables.ts";

test("a host without a port in KVRAFT_ENDPOINTS has the default port, as for the command", () => {
  const [servers] = clientArgumentsOf({ KVRAFT_ENDPOINTS: "kvraft://db1,db2:5002,[::1]" }, {});
  expect(formatAddresses(servers)).toBe("db1:5001 db2:5002 [::1]:5001");
});
