// Finds import cycles between files and between sibling folders, including those through type-only
// and dynamic imports. These are the only rules that need all files at once.
import { posix } from "node:path";
import { isProductCode } from "./rules.mjs";
import { importsOf } from "./source-text.mjs";

/** Returns one problem for each cycle that it finds. `sources` maps paths to file contents. */
export function checkCycles(sources) {
  const imports = [...sources].flatMap(([path, text]) =>
    importsOf(text)
      .filter(({ specifier }) => specifier.startsWith("."))
      .map(({ specifier, line }) => ({
        path,
        line,
        target: posix.join(posix.dirname(path), specifier),
      })),
  );
  return [...checkFiles(imports), ...checkFolders(imports)];
}

function checkFiles(imports) {
  const edges = imports.map((entry) => ({ ...entry, from: entry.path, to: entry.target }));
  return findCycles(edges).map((cycle) => {
    const [{ path, line }] = cycle;
    const message = `import cycle: ${namesOf(cycle)}; move the shared type down, or let the lower file declare what it needs`;
    return { path, line, message };
  });
}

/**
 * Checks the product's folders at every depth. An import counts for the two sibling folders at
 * which the paths of its files diverge. A folder's own files are not siblings of its subfolders.
 */
function checkFolders(imports) {
  const edges = imports
    .filter(({ path }) => isProductCode(path))
    .flatMap((entry) => {
      const siblings = siblingsOf(entry.path, entry.target);
      return siblings === undefined ? [] : [{ ...entry, ...siblings }];
    });
  return findCycles(edges).map((cycle) => {
    const [{ path, line, from }] = cycle;
    const steps = cycle.map((edge) => `\n  ${edge.path}:${edge.line} imports ${edge.target}`);
    const message = `folders of ${posix.dirname(from)} import each other: ${namesOf(cycle)}; move a file to the folder that uses it, move the shared part down, or merge the folders${steps.join("")}`;
    return { path, line, message };
  });
}

function siblingsOf(path, target) {
  const [from, to] = [path, target].map((file) => posix.dirname(file).split("/"));
  const depth = from.findIndex((name, index) => name !== to[index]);
  if (depth === -1 || depth === to.length) return undefined;
  return { from: from.slice(0, depth + 1).join("/"), to: to.slice(0, depth + 1).join("/") };
}

/**
 * Searches a graph of `{ from, to }` edges depth first. Returns the edges of each cycle that it
 * meets, starting with the edge that closes the cycle. Of parallel edges, only one is used.
 */
function findCycles(edges) {
  const outgoing = new Map(edges.map(({ from }) => [from, new Map()]));
  for (const edge of edges) outgoing.get(edge.from).set(edge.to, edge);
  const cycles = [];
  const seen = new Set();
  const visit = (node, trail) => {
    if (seen.has(node)) return;
    seen.add(node);
    for (const [to, edge] of outgoing.get(node) ?? []) {
      const extended = [...trail, edge];
      const start = extended.findIndex(({ from }) => from === to);
      if (start === -1) visit(to, extended);
      else cycles.push([edge, ...trail.slice(start)]);
    }
  };
  for (const node of outgoing.keys()) visit(node, []);
  return cycles;
}

function namesOf(cycle) {
  const nodes = [cycle[0].from, ...cycle.map(({ to }) => to)];
  return nodes.map((node) => posix.basename(node)).join(" -> ");
}
