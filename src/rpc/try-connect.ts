import type { Address } from "../address/address.ts";
import { ClientEnd, type ClientEndEnv, type ClientEndOptions } from "./client-end.ts";
import type { Hello } from "./hello.ts";

export type ConnectResult =
  | { readonly ok: true; readonly end: ClientEnd }
  | { readonly ok: false; readonly reason: "unreachable" | "refused"; readonly text: string };

/**
 * Tries once to connect to an address and complete the handshake. Resolves with a connected `ClientEnd`, which the caller
 * must close, or with the reason for the failure.
 */
export function connectAll(
  env: ClientEndEnv,
  address: Address,
  hello: Hello,
  timeoutMs: number,
  options: Omit<ClientEndOptions, "keepConnected"> = {},
): Promise<ConnectResult> {
  return new Promise((resolve) => {
    const end = new ClientEnd(env, address, hello, {
      ...options,
      onConnected: (reply) => {
        options.onConnected?.(reply);
        resolve({ ok: true, end });
      },
      onDialFailed: (failure) => {
        options.onDialFailed?.(failure);
        resolve({ ok: false, reason: failure.reason, text: failure.text });
      },
    });
    end.connect(timeoutMs);
  });
}
