// Left alone, the bundler cuts the client into 30 chunks, one for each mix of users, and each costs a start half a
// millisecond. Only some starts have to be quick: what they need is cut by which of them needs it, and no finer.
import { join } from "node:path";
import { root } from "../support.mjs";

/** In a shared chunk it would lead the bundlers of all entries' users to the whole server, and to its native code. */
const embeddedMember = join(root, "src/portal.ts");

/** `starts`: name -> source. The value of Rolldown's option `codeSplitting`. */
export function groupedBy(starts) {
  let needs;
  const name = (id, graph) => {
    if (id === embeddedMember) return null;
    needs ??= Object.entries(starts).map(([start, source]) => [
      start,
      importsOf(join(root, source), graph),
    ]);
    const users = needs.filter(([, modules]) => modules.has(id)).map(([start]) => start);
    return users.length > 0 ? `for-${users.join("-")}` : null;
  };
  return { groups: [{ name, debugName: "starts", includeDependenciesRecursively: false }] };
}

/** All that is loaded with a module. */
function importsOf(id, graph) {
  const direct = (one) => graph.getModuleInfo(one)?.importedIds ?? [];
  const found = new Set(direct(id));
  for (const one of found) for (const next of direct(one)) found.add(next);
  return found;
}
