// Generates docs/reference/api.md from the doc comments in the built type declarations.
import { readFileSync } from "node:fs";
import { SymbolFlags } from "typescript/unstable/sync";
import { entries, withProject } from "../../test/released/exports.mjs";
import { code, prose, table } from "./markdown.mjs";

const introduction = `This page lists the classes, functions and constants of each entry point. The package's type declarations have the signatures, the
option types and the full comments. See the guides to [the client](../clients/node.md), [workers](../scheduler/README.md),
[gRPC](../grpc/README.md), [services](../services/README.md) and [the shared cache](../services/groupcache.md) for examples.`;

/** Calls `reportProblem` for each exported value that has no doc comment. */
export async function blocks(reportProblem) {
  // The declarations alone do not show whether a class is exported only as a type.
  const loaded = await Promise.all(
    entries.map(async (entry) => ({ ...entry, names: Object.keys(await import(entry.name)) })),
  );
  const sections = withProject(
    entries.map(({ types }) => types),
    (project) => loaded.map((entry) => ({ entry, values: valuesOf(entry, project) })),
  );
  for (const { entry, values } of sections) {
    for (const { name, file } of values.filter(({ summary }) => summary === "")) {
      reportProblem(`${name} of ${entry.name} has no doc comment. Add one in ${file}.`);
    }
  }
  return [
    "# API index",
    introduction,
    ...sections.flatMap(({ entry, values }) => [
      `## ${entry.name}`,
      values.length === 0
        ? "This entry point exports no values. Import it for its side effect."
        : table(
            ["Export", "Kind", "Summary"],
            values.map(({ name, kind, summary }) => [code(name), kind, summary]),
          ),
    ]),
  ];
}

function valuesOf(entry, { program, checker }) {
  const module = checker.getSymbolAtLocation(program.getSourceFile(entry.types));
  return checker
    .getExportsOfModule(module)
    .filter(({ name }) => entry.names.includes(name) && name !== "default")
    .map((exported) => {
      const isAlias = exported.flags & SymbolFlags.Alias;
      const symbol = isAlias ? checker.getAliasedSymbol(exported) : exported;
      return {
        name: exported.name,
        kind: kindOf(symbol),
        summary: summaryOf(exported, checker) || summaryOf(symbol, checker),
        file: symbol.declarations[0].path.replace(/.*\/dist\/(?=src\/)|\.d(?=\.ts$)/g, ""),
      };
    })
    .sort((a, b) => a.name.localeCompare(b.name, "en"));
}

function kindOf({ flags }) {
  if (flags & SymbolFlags.Class) return "class";
  if (flags & SymbolFlags.Function) return "function";
  return flags & SymbolFlags.Module ? "namespace" : "constant";
}

/** Returns the deprecation notice, or else the first sentence of the doc comment. */
function summaryOf(symbol, checker) {
  const deprecation = symbol.getJsDocTags(checker).find(({ name }) => name === "deprecated");
  const comment =
    deprecation?.text ?? (symbol.getDocumentationComment(checker) || namespaceComment(symbol));
  const paragraph = prose(comment.split(/\n\s*\n|```/)[0]);
  // A period inside a code span does not end the sentence.
  const first = /^(?:`[^`]*`|[^`])*?\.(?= |$)/.exec(paragraph)?.[0] ?? paragraph.replace(/:$/, ".");
  return deprecation ? `Deprecated. ${first}` : first;
}

/** Reads the doc comment of an `export * as NAME` statement, which the compiler does not report. */
function namespaceComment({ name, declarations }) {
  const text = readFileSync(declarations[0].path, "utf8");
  const [before, after] = text.split(`*/\nexport * as ${name} `);
  if (after === undefined) return "";
  return before.slice(before.lastIndexOf("/**") + "/**".length).replace(/^ *\*/gm, "");
}
