/** The console is light or dark like the system, until the user chooses the opposite. */
const themeItem = "kvraft-theme";

export function applyTheme(): void {
  document.documentElement.style.colorScheme = localStorage.getItem(themeItem) ?? "";
}

export function switchTheme(): void {
  const opposite = matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark";
  localStorage.setItem(themeItem, localStorage.getItem(themeItem) === opposite ? "" : opposite);
  applyTheme();
}
