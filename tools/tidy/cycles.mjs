// Finds import cycles, including those through type-only and dynamic imports. This is the only rule
// that needs all files at once.
import { posix } from "node:path";
import { importsOf } from "./source-text.mjs";

/**
 * Returns one problem for each import that closes a cycle. `sources` maps paths to file contents.
 */
export function checkCycles(sources) {
  const problems = [];
  const seen = new Set();
  const stack = [];
  const visit = (path) => {
    if (seen.has(path) || !sources.has(path)) return;
    seen.add(path);
    stack.push(path);
    for (const { specifier, line } of importsOf(sources.get(path))) {
      const target = posix.join(posix.dirname(path), specifier);
      const from = stack.indexOf(target);
      if (from === -1) visit(target);
      else problems.push({ path, line, message: describe([path, ...stack.slice(from)]) });
    }
    stack.pop();
  };
  for (const path of sources.keys()) visit(path);
  return problems;
}

function describe(cycle) {
  const names = cycle.map((path) => posix.basename(path)).join(" -> ");
  return `import cycle: ${names}; move the shared type down, or let the lower file declare what it needs`;
}
