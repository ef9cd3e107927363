// The one rule that needs all files at once: no source imports itself through others, not even for types. A circle can not be
// read from one end. Dynamic imports count too.
import { posix } from "node:path";
import { importsOf } from "./source-text.mjs";

/** `sources` maps paths to texts. One problem for each import that closes a circle. */
export function checkCircles(sources) {
  const problems = [];
  const seen = new Set();
  const way = [];
  const visit = (path) => {
    if (seen.has(path) || !sources.has(path)) return;
    seen.add(path);
    way.push(path);
    for (const { specifier, line } of importsOf(sources.get(path))) {
      const target = posix.join(posix.dirname(path), specifier);
      const from = way.indexOf(target);
      if (from === -1) visit(target);
      else problems.push({ path, line, message: describe([path, ...way.slice(from)]) });
    }
    way.pop();
  };
  for (const path of sources.keys()) visit(path);
  return problems;
}

function describe(circle) {
  const names = circle.map((path) => posix.basename(path)).join(" -> ");
  return `a circle of imports: ${names}; move the shared type down, or let the lower file declare what it needs`;
}
