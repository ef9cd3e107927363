// Lists the package's public API. This covers every value and type that an entry point in
// package.json exports, and the members that this package declares on them.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { API, SymbolFlags } from "typescript/unstable/sync";

const root = fileURLToPath(new URL("../..", import.meta.url));
const { name: packageName, exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));

/** The package's entry points, each with its declaration file. */
export const entries = Object.entries(exports)
  .filter(([, { types }]) => types !== undefined)
  .map(([entry, { types }]) => ({
    name: entry.replace(".", packageName),
    types: join(root, types),
  }));

/** Returns lines such as "export portal-kv Client.put" and "type portal-kv ClientOptions.auth". */
export async function exportLines() {
  const modules = await Promise.all(
    entries.map(async (entry) => ({ ...entry, values: await import(entry.name) })),
  );
  return withProject(
    modules.map(({ types }) => types),
    ({ program, checker }) => modules.flatMap((module) => linesOf(module, program, checker)),
  );
}

function linesOf({ name, types, values }, program, checker) {
  const module = checker.getSymbolAtLocation(program.getSourceFile(types));
  return checker.getExportsOfModule(module).flatMap((symbol) => {
    const kind = symbol.name in values ? "export" : "type";
    const line = `${kind} ${name} ${symbol.name}`;
    return [line, ...membersOf(symbol, checker).map((member) => `${line}.${member}`)];
  });
}

function membersOf(symbol, checker) {
  const isAlias = (symbol.flags & SymbolFlags.Alias) !== 0;
  const target = isAlias ? checker.getAliasedSymbol(symbol) : symbol;
  const isValue = (target.flags & SymbolFlags.Value) !== 0;
  // A class has two types: one for its instances and one for its static members.
  const types = [checker.getDeclaredTypeOfSymbol(target)];
  if (isValue) types.push(checker.getTypeOfSymbol(target));
  const members = types
    .flatMap((type) => checker.getPropertiesOfType(type))
    // Skip members that are inherited from Node, the standard library or other packages.
    .filter(({ declarations }) => declarations.some(({ path }) => path.includes("/dist/src/")))
    .map((member) => member.name)
    .filter((member) => /^\w+$/.test(member) && member !== "prototype");
  return [...new Set(members)];
}

/** Calls `use` with a TypeScript project that contains these files. */
export function withProject(files, use) {
  const folder = mkdtempSync(join(tmpdir(), "portal-surface-"));
  const config = join(folder, "tsconfig.json");
  const typeRoots = [join(root, "node_modules/@types")];
  const compilerOptions = { module: "nodenext", target: "es2023", typeRoots, types: ["node"] };
  writeFileSync(config, JSON.stringify({ compilerOptions, files }));
  const api = new API({ cwd: folder });
  try {
    return use(api.updateSnapshot({ openProjects: [config] }).getProjects()[0]);
  } finally {
    api.close();
    rmSync(folder, { recursive: true, force: true });
  }
}
