import { type Address, isServerUrl, parseFindableAddress } from "./address.ts";

/** A member has at most so many peer URLs, and as many client URLs. */
export const memberUrlsMax = 8;

/** Returns the address in `http://host:port` or `https://host:port`, if other machines can dial it. */
export function parsePeerUrl(url: string): Address | undefined {
  return isServerUrl(url) ? parseFindableAddress(url.slice(url.indexOf("//") + 2)) : undefined;
}

export function isClientUrl(url: string): boolean {
  return isServerUrl(url) || /^unixs?:[!-~]{1,260}$/.test(url);
}

export function arePeerUrls(urls: readonly string[]): boolean {
  return urls.length > 0 && urls.length <= memberUrlsMax && urls.every(parsePeerUrl);
}

export function areClientUrls(urls: readonly string[]): boolean {
  return urls.length > 0 && urls.length <= memberUrlsMax && urls.every(isClientUrl);
}
