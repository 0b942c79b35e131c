import { type Address, isServerUrl, parseFindableAddress } from "./address.ts";

/** A member has at most so many peer URLs, and as many client URLs. */
export const memberUrlsMax = 8;

/** Returns the address in `http://host:port` or `https://host:port`, if other machines can dial it. */
export function parsePeerUrl(url: string): Address | undefined {
  return isServerUrl(url) ? parseFindableAddress(url.slice(url.indexOf("//") + 2)) : undefined;
}

export function isSocketUrl(url: string): boolean {
  return /^unixs?:[!-~]{1,260}$/.test(url);
}

/** Whether a server's peer URLs are Unix sockets. Members talk only TCP, so it opens no port for them, and stays alone. */
export function isPeerless(
  server: { readonly peerUrls?: readonly string[] | undefined } | undefined,
): boolean {
  return server?.peerUrls?.some(isSocketUrl) === true;
}

/** Every member needs an address in the list of members. Nothing listens at that of a peerless one. */
export const peerlessAddress: Address = { host: "localhost", port: 1 };

export function isClientUrl(url: string): boolean {
  return isServerUrl(url) || isSocketUrl(url);
}

export function arePeerUrls(urls: readonly string[]): boolean {
  return urls.length > 0 && urls.length <= memberUrlsMax && urls.every(parsePeerUrl);
}

export function areClientUrls(urls: readonly string[]): boolean {
  return urls.length > 0 && urls.length <= memberUrlsMax && urls.every(isClientUrl);
}
