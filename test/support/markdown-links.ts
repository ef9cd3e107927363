// Reads the prose and the links of Markdown pages.

/** Returns a page without its fenced code blocks. */
export function withoutCode(page: string): string {
  const parts = page.split(/^```/m);
  return parts.filter((_, at) => at % 2 === 0).join("");
}

/** Returns the targets of a page's links and images, except for URLs. */
export function relativeLinks(page: string): string[] {
  return Array.from(withoutCode(page).matchAll(/\]\((?!\w+:)(\S+?)\)/g), ([, to = ""]) => to);
}
