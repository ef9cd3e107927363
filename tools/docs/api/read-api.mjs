// Collects the public API from the declaration files of the entry points.
import { SyntaxKind } from "typescript/unstable/ast";
import { SymbolFlags } from "typescript/unstable/sync";
import { withProject } from "../../../test/released/exports.mjs";
import { describeDeclaration, resolveAlias } from "./declarations.mjs";

/**
 * Returns one item for each symbol that an entry point exports, and for each unexported type that
 * such a symbol refers to. An item has:
 *
 * - `id`, `name`, `file` and `entryPoint`, which come from the first export or reference;
 * - `exports`, with the `{ entryPoint, name }` of each export;
 * - `declarations`, one for each overload, as `describeDeclaration` returns them.
 */
export function readApi(entries) {
  return withProject(
    entries.map(({ types }) => types),
    ({ program, checker }) => {
      const items = new Map();
      const add = (symbol, { name, entryPoint }) => {
        if (!items.has(symbol.id))
          items.set(symbol.id, { name, entryPoint, exports: [], ...describe(symbol, checker) });
        return items.get(symbol.id);
      };
      for (const { name: entryPoint, types } of entries) {
        const module = checker.getSymbolAtLocation(program.getSourceFile(types));
        for (const { symbol, name } of exportsOf(module, checker))
          add(symbol, { name, entryPoint }).exports.push({ name, entryPoint });
      }
      // The loop also visits the items that it adds.
      for (const { declarations, entryPoint } of items.values())
        for (const symbol of declarations.flatMap(referencesOf).filter(isOwnType))
          add(symbol, { name: symbol.name, entryPoint });
      return [...items.values()];
    },
  );
}

/** Flattens namespaces into names such as `Native.GetRequest`. */
function exportsOf(module, checker) {
  return checker.getExportsOfModule(module).flatMap((alias) => {
    const symbol = resolveAlias(alias, checker);
    if (symbol.declarations[0].kind !== SyntaxKind.SourceFile)
      return [{ symbol, name: alias.name }];
    // A default namespace repeats the named exports.
    if (alias.name === "default") return [];
    const { isTypeOnly } = alias.declarations[0].resolve().parent;
    return exportsOf(symbol, checker)
      .filter((inner) => !isTypeOnly || inner.symbol.flags & SymbolFlags.Type)
      .map((inner) => ({ ...inner, name: `${alias.name}.${inner.name}` }));
  });
}

function describe(symbol, checker) {
  const nodes = symbol.declarations
    .filter(({ kind }) => kind !== SyntaxKind.ModuleDeclaration)
    .map((handle) => handle.resolve());
  const file = nodes[0].getSourceFile().fileName;
  const isGenerated = file.includes("/generated/");
  // A generated message shares its name with its codec, but only the type is published.
  const isMessage = isGenerated && symbol.flags & SymbolFlags.Interface;
  const declarations = nodes
    .filter(({ kind }) => !isMessage || kind === SyntaxKind.InterfaceDeclaration)
    .map((node) => describeDeclaration(node, checker));
  return {
    id: symbol.id,
    file,
    isGenerated,
    isValue: Boolean(symbol.flags & SymbolFlags.Value),
    declarations,
  };
}

function referencesOf({ signature, members }) {
  return [...signature.flatMap(({ target }) => target ?? []), ...members.flatMap(referencesOf)];
}

function isOwnType({ flags, declarations }) {
  return (
    flags &
      (SymbolFlags.Class | SymbolFlags.Interface | SymbolFlags.TypeAlias | SymbolFlags.Enum) &&
    declarations.every(({ path }) => !path.includes("/node_modules/"))
  );
}
