/** The address holds the page and its selection, such as `#keys?key=a`. So links, bookmarks and the back button work. */
import { useLayoutEffect, useState } from "preact/hooks";
import { type Query, queryText } from "../api.ts";

export interface Route {
  readonly page: string;
  readonly query: URLSearchParams;
}

export const linkTo = (page: string, query: Query = {}) => `#${page}${queryText(query)}`;

export function useWindowEvent(name: string, listener: (event: Event) => void): void {
  useLayoutEffect(() => {
    addEventListener(name, listener);
    return () => removeEventListener(name, listener);
  });
}

export function routeNow(): Route {
  const [page = "", query] = location.hash.slice(1).split(/\?(.*)/);
  return { page, query: new URLSearchParams(query) };
}

export function useRoute(): Route {
  const [route, setRoute] = useState(routeNow);
  useWindowEvent("hashchange", () => setRoute(routeNow()));
  return route;
}
