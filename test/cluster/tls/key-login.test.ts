import { expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { ServerSecurity } from "../../../src/server/security/server-security.ts";

test("a login at the other site fails if its key is removed before the handshake ends", () => {
  const keys = { "/old.key": randomBytes(32).toString("hex"), "/next.key": randomBytes(32).toString("hex") };
  const text = "servers: [10.0.0.1:5001]\nsecure: true\nclusterKey: [/old.key]\n";
  const { config } = parseServerConfig(text, "kvraft.yml");
  const security = new ServerSecurity(
    realEnv(),
    config,
    () => {},
    (path) => Buffer.from(keys[path]),
  );
  const { keyLogin } = security.siteTrust;
  const proven = () => ({ key: keyLogin.keys.all[0], socket: {} });
  const [early, late] = [proven(), proven()];
  expect(keyLogin.check(early)).toBeUndefined();
  security.reload({ clusterKey: ["/next.key"] });
  expect(keyLogin.check(late)).toBe("its cluster key is not listed any more");
  expect(keyLogin.check(proven())).toBeUndefined();
});
