// The light or dark theme, which follows the system setting until the user chooses one. Plots also
// get the style sheet's colours from here.

import { Store } from "./store.ts";

export type Theme = "system" | "light" | "dark";

const storageKey = "portal-theme";
const themes: readonly Theme[] = ["system", "light", "dark"];
const prefersDark = matchMedia("(prefers-color-scheme: dark)");

export const theme = new Store<Theme>(storedTheme());
/** A counter that increases whenever the user or the system changes the theme. */
export const themeChanges = new Store(0);

apply(theme.value);
theme.listen(apply);
prefersDark.addEventListener("change", () => themeChanges.set(themeChanges.value + 1));

export function switchTheme(): void {
  const next = themes[(themes.indexOf(theme.value) + 1) % themes.length] as Theme;
  theme.set(next);
  try {
    localStorage.setItem(storageKey, next);
  } catch {
    // If storage is unavailable, the choice lasts until the page is closed.
  }
}

/** Resolves a CSS custom property to a colour that a canvas accepts. */
export function colour(name: string): string {
  const probe = document.createElement("i");
  probe.style.color = `var(--${name})`;
  document.body.append(probe);
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}

function apply(chosen: Theme): void {
  if (chosen === "system") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = chosen;
  themeChanges.set(themeChanges.value + 1);
}

function storedTheme(): Theme {
  try {
    const value = localStorage.getItem(storageKey) as Theme;
    return themes.includes(value) ? value : "system";
  } catch {
    return "system";
  }
}
