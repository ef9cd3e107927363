// Finds the exported values that have no doc comment. TypeDoc could do this too, but it is too slow
// for `npm test`.
import { readFileSync } from "node:fs";
import { SymbolFlags } from "typescript/unstable/sync";
import { entries, withProject } from "../../test/released/exports.mjs";

/** Resolves to descriptions such as "Client of portal-kv". */
export async function undocumentedExports() {
  // The declarations alone do not show whether a class is exported only as a type.
  const modules = await Promise.all(entries.map(({ name }) => import(name)));
  return withProject(
    entries.map(({ types }) => types),
    ({ program, checker }) =>
      entries.flatMap((entry, index) =>
        checker
          .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry.types)))
          .filter(({ name }) => name in modules[index] && name !== "default")
          .filter((symbol) => !isDocumented(symbol, checker))
          .map(({ name }) => `${name} of ${entry.name}`),
      ),
  );
}

function isDocumented(symbol, checker) {
  return (
    symbol.getDocumentationComment(checker) ||
    symbol.getJsDocTags(checker).some(({ name }) => name === "deprecated") ||
    (symbol.flags & SymbolFlags.Alias && isDocumented(checker.getAliasedSymbol(symbol), checker)) ||
    // The compiler does not report the comment of a namespace export.
    readFileSync(symbol.declarations[0].path, "utf8").includes(`*/\nexport * as ${symbol.name} `)
  );
}
