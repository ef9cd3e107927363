// Refuses a selection of tests that has a typo. Vitest ignores a filter or a project that matches
// nothing as long as another one matches, so a renamed suite would silently stop running.
import { withSlashes } from "../platform.mjs";

/**
 * Returns what is wrong with a command line, as Vitest's `parseCLI` reads it, or undefined. `known`
 * has the names of the `modes` and `projects`, and the absolute paths of the test `files`.
 */
export function findSelectionError({ filter, options }, known) {
  const { mode, changed, project = [] } = options;
  if (mode !== undefined && !known.modes.includes(mode))
    return `there is no mode "${mode}". The modes are ${known.modes.join(", ")}.`;
  if (mode !== undefined && changed)
    return "--changed cannot follow the imports of compiled modules. Use it without a mode.";
  for (const pattern of [project].flat().filter((one) => !one.startsWith("!"))) {
    const matcher = new RegExp(`^${pattern.replace(/[^\w*]/g, "\\$&").replaceAll("*", ".*")}$`);
    if (!known.projects.some((name) => matcher.test(name)))
      return `no project matches "${pattern}". The projects are ${known.projects.join(", ")}.`;
  }
  for (const word of filter) {
    const part = withSlashes(word)
      .replace(/^\.\/|:\d+$/g, "")
      .toLowerCase();
    if (!known.files.some((path) => path.toLowerCase().includes(part)))
      return `no test file of this command has "${word}" in its path. docs/internals/testing.md lists the commands.`;
  }
  return undefined;
}
