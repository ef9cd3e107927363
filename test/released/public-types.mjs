// Checks the built declarations of all entry points against the rules in STYLE.md, "Public APIs".
// Prints one line for each violation.
//
//     node test/released/public-types.mjs
import { SyntaxKind } from "typescript/unstable/ast";
import { SymbolFlags } from "typescript/unstable/sync";
import { entries, withProject } from "./exports.mjs";

/** The grpc-js entry points copy another package's API, so the rules do not apply to them. */
const isGrpcJs = ({ name }) => name.includes("/grpc-js");
const isOurs = ({ path }) => path.includes("/dist/src/");
const isHandwritten = (declaration) =>
  isOurs(declaration) && !declaration.path.includes("/generated/");

const own = entries.filter((entry) => !isGrpcJs(entry));
const violations = withProject(
  own.map(({ types }) => types),
  findViolations,
);
for (const violation of violations) console.log(violation);

function findViolations({ program, checker }) {
  const resolve = (symbol) =>
    symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  const exported = new Map();
  for (const { name, types } of own) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(types));
    for (const symbol of checker.getExportsOfModule(module).map(resolve)) {
      if (!exported.has(symbol.id)) exported.set(symbol.id, { entry: name, symbol });
      if (!(symbol.flags & SymbolFlags.Module)) continue;
      for (const inner of checker.getExportsOfModule(symbol))
        exported.set(inner.id, { entry: name, symbol: inner });
    }
  }
  const found = new Set();
  // An unexported type is added to the map, so that this loop also checks the types it refers to.
  for (const { entry, symbol } of exported.values()) {
    for (const node of nodesOf(symbol)) {
      const violation = checkMember(node);
      if (violation) found.add(`${entry} ${symbol.name}.${node.name.text}: ${violation}`);
      if (hasRequiredAfterOptions(node, checker))
        found.add(
          `${entry} ${symbol.name}: a required parameter follows an options object with only optional fields`,
        );
      const name = typeNameIn(node);
      if (name === undefined) continue;
      const named = checker.getSymbolAtLocation(name);
      const used = named && resolve(named);
      if (!used?.declarations.length)
        found.add(`${entry} ${symbol.name}: refers to ${name.text}, which is not declared`);
      else if (
        !exported.has(used.id) &&
        !(used.flags & SymbolFlags.TypeParameter) &&
        used.declarations.some(isOurs)
      ) {
        exported.set(used.id, { entry, symbol: used });
        const file = used.declarations[0].path.replace(/.*\/dist\/|\.d(?=\.ts$)/g, "");
        found.add(
          `${entry} ${symbol.name}: refers to ${used.name} from ${file}, which no entry point exports`,
        );
      }
    }
  }
  return found;
}

/** Returns a declaration's syntax nodes, except deprecated ones, which must stay as released. */
function nodesOf(symbol) {
  const nodes = [];
  const visit = (node) => {
    if (/@deprecated +\w/.test(commentOf(node))) return;
    nodes.push(node);
    node.forEachChild(visit);
  };
  for (const declaration of symbol.declarations.filter(isHandwritten)) visit(declaration.resolve());
  return nodes;
}

function commentOf(node) {
  return /^\s*\/\*\*.*?\*\//s.exec(node.getSourceFile().text.slice(node.pos, node.end))?.[0] ?? "";
}

function hasRequiredAfterOptions(node, checker) {
  const kinds = [
    SyntaxKind.Constructor,
    SyntaxKind.FunctionDeclaration,
    SyntaxKind.MethodDeclaration,
  ];
  const [first, second] = kinds.includes(node.kind) ? node.parameters : [];
  if (!second || second.questionToken || second.dotDotDotToken) return false;
  const fields = checker.getPropertiesOfType(checker.getTypeAtLocation(first));
  return fields.length > 0 && fields.every(({ flags }) => flags & SymbolFlags.Optional);
}

function typeNameIn(node) {
  if (node.kind === SyntaxKind.TypeReference) return node.typeName;
  if (node.kind === SyntaxKind.ExpressionWithTypeArguments) return node.expression;
  return node.kind === SyntaxKind.ImportType ? node.qualifier : undefined;
}

function checkMember(node) {
  const name = node.name?.text;
  if (name === undefined) return undefined;
  if (commentOf(node).includes("@deprecated")) return "the @deprecated tag must name a replacement";
  if (node.kind === SyntaxKind.PropertySignature && node.postfixToken && name.endsWith("Seconds")) {
    return "durations must be in milliseconds";
  }
  if (node.kind !== SyntaxKind.MethodDeclaration) return undefined;
  // An onX or noteX method that takes no listener is an internal notification hook.
  const takesListener = node.parameters.some(({ type }) => type?.kind === SyntaxKind.FunctionType);
  if (/^(on|note)[A-Z]/.test(name) && !takesListener)
    return "only Portal calls this; mark it @internal";
  return undefined;
}
