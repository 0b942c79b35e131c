/** The console is light or dark like the system, until the user chooses the opposite. */
import { browserItems } from "./parts/storage.ts";

const themeItem = "kvraft-theme";

export function applyTheme(): void {
  document.documentElement.style.colorScheme = browserItems.getItem(themeItem) ?? "";
}

export function switchTheme(): void {
  const opposite = matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark";
  browserItems.setItem(themeItem, browserItems.getItem(themeItem) === opposite ? "" : opposite);
  applyTheme();
}
