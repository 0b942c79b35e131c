import saved from "./kubernetes-values.json";

/** What a real API server has stored. `UPDATE=1` with test/e2e/outside/kubernetes-values.test.ts renews the file. */
export const storedValues = Object.fromEntries(
  Object.entries(saved).map(([name, base64]) => [name, new Uint8Array(Buffer.from(base64, "base64"))]),
);
