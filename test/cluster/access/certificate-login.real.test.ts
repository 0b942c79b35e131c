import { afterAll, expect, test } from "bun:test";
import { statSync } from "node:fs";
import { TestCa } from "../../support/certificates.ts";
import { Stage } from "../tls/stage.ts";

const stage = new Stage();
afterAll(() => stage.close());

test("GO-2026-4828: a real certificate logs in only the user with exactly its name, while that user exists", async () => {
  const ca = await TestCa.make(`${stage.directory}/ca`);
  const { cert, key } = await ca.server();
  const { port } = stage.start({ tls: { cert, key, clientCa: ca.ca } });
  const as = async (name: string) => stage.client(port, await ca.client(name));
  const [root, ann] = [await as("root"), await as("ann")];
  for (const name of ["root", "ann"]) await root.users.add(name, null);
  await root.users.grant("root", "admin");
  await root.auth.enable();
  const codeOf = (call: Promise<unknown>) =>
    call.then(
      () => "OK",
      (error) => error.code,
    );
  expect([await codeOf(root.put("a", "b")), await codeOf(ann.get("a"))]).toEqual(["OK", "ErrPermission"]);
  await root.users.delete("ann");
  for (const client of [ann, await as("Root"), await as("x,CN=root"), await as("root.example")])
    expect(await codeOf(client.get("a"))).toBe("ErrUnauthenticated");
}, 60_000);

test("a login by certificate is no use of the older password", async () => {
  const ca = await TestCa.make(`${stage.directory}/rotation-ca`);
  const { cert, key } = await ca.server();
  const { port } = stage.start({ tls: { cert, key, clientCa: ca.ca } });
  const root = stage.client(port, await ca.client("root"));
  await root.users.add("root", "the older secret");
  await root.users.grant("root", "admin");
  await root.auth.enable();
  await root.users.rotatePassword("root", "the newer secret");
  expect((await root.users.olderPassword("root")).members).toMatchObject([{ uses: [] }]);
}, 60_000);

test("other accounts of the machine cannot read the signing keys in a new data directory", () => {
  expect(statSync(stage.start({}).config.dataDir).mode & 0o777).toBe(0o700);
});
