// Groups modules into few chunks. By default, the bundler splits the client into 30 chunks, and
// each adds half a millisecond to startup. Only some entry points must start quickly, so modules
// are grouped only by which of those need them.
import { join } from "node:path";
import { root } from "../support.mjs";

/**
 * This module is the only path to the server. It gets its own chunk, dist/portal.js, which
 * `sideEffects` in package.json does not list. A user's bundler therefore drops the chunk, and the
 * server with it, unless the program uses `Portal`.
 */
const embeddedMember = join(root, "src/portal.ts");

/**
 * Returns Rolldown's `codeSplitting` option. `starts` maps names to the sources that must start
 * quickly.
 */
export function groupedBy(starts) {
  let needs;
  const name = (id, graph) => {
    if (id === embeddedMember) return "portal";
    needs ??= Object.entries(starts).map(([start, source]) => [
      start,
      importsOf(join(root, source), graph),
    ]);
    const users = needs.filter(([, modules]) => modules.has(id)).map(([start]) => start);
    return users.length > 0 ? `for-${users.join("-")}` : null;
  };
  return { groups: [{ name, debugName: "starts", includeDependenciesRecursively: false }] };
}

/** Returns all modules that a module imports statically, directly or not. */
function importsOf(id, graph) {
  const direct = (one) => graph.getModuleInfo(one)?.importedIds ?? [];
  const found = new Set(direct(id));
  for (const one of found) for (const next of direct(one)) found.add(next);
  return found;
}
