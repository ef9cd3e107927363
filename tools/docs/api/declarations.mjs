// Converts the syntax of a declaration file into plain data: signatures, comments and members.
import { SyntaxKind } from "typescript/unstable/ast";
import { SymbolFlags } from "typescript/unstable/sync";

/**
 * Describes a declaration or one of its members.
 *
 * - `signature` is a list of `{ text, target }`, where `target` is the symbol that a type name
 *   refers to. A field has only its type there, and a class or interface only its head.
 * - `members` includes the fields of inline object types, with names such as `options.force`.
 * - `inheritedFrom` is set on a class member without a comment that a base type also declares.
 */
export function describeDeclaration(node, checker, prefix = "") {
  const comment = commentOf(node);
  const isField = fieldKinds.has(node.kind);
  const members = [...(node.members ?? [])].map((member) => [member, ""]);
  const keyword = node.kind === SyntaxKind.VariableDeclaration ? [{ text: "const " }] : [];
  const shown = isField ? (node.type ?? node.initializer ?? node) : node;
  return {
    name: prefix + (node.name?.getText() ?? ""),
    isField,
    isOptional: node.postfixToken?.kind === SyntaxKind.QuestionToken,
    isStatic: hasModifier(node, SyntaxKind.StaticKeyword),
    isNamed: node.name !== undefined,
    ...comment,
    inheritedFrom: comment.description || comment.deprecated ? undefined : baseOf(node, checker),
    signature: [...keyword, ...signatureOf(shown, checker)],
    members: [...inlineMembersOf(node, ""), ...members]
      .filter(([member]) => isPublic(member))
      .map(([member, path]) => describeDeclaration(member, checker, path)),
  };
}

/** Follows imports and re-exports to the declared symbol. */
export function resolveAlias(symbol, checker) {
  return symbol && symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
}

/** Returns the text of a node's doc comment, split at its `@deprecated` tag. */
function commentOf(node) {
  if (node.kind === SyntaxKind.VariableDeclaration) return commentOf(node.parent.parent);
  const trivia = node.getSourceFile().text.slice(node.pos, node.getStart());
  const text = [...trivia.matchAll(/\/\*\*(.*?)\*\//gs)].at(-1)?.[1] ?? "";
  const [description, deprecated] = text.replace(/^ *\* ?/gm, "").split("@deprecated");
  return { description: description.trim(), deprecated: deprecated?.trim() };
}

const fieldKinds = new Set([
  SyntaxKind.PropertySignature,
  SyntaxKind.PropertyDeclaration,
  SyntaxKind.GetAccessor,
  SyntaxKind.EnumMember,
]);

function childrenOf(node) {
  const children = [];
  node.forEachChild((child) => void children.push(child));
  return children;
}

/** Leaves out the body of a class, an interface or an enum. */
function headOf(node) {
  const hasBody = node.name && node.members;
  return childrenOf(node).filter((child) => !hasBody || child.pos < node.members.pos);
}

function hasModifier(node, kind) {
  return node.modifiers?.some((modifier) => modifier.kind === kind) ?? false;
}

function isPublic(member) {
  return (
    member.name?.kind !== SyntaxKind.PrivateIdentifier &&
    !hasModifier(member, SyntaxKind.PrivateKeyword)
  );
}

function inlineMembersOf(node, path) {
  if (node.kind === SyntaxKind.TypeLiteral)
    return [...node.members].map((member) => [member, path]);
  const inner = node.kind === SyntaxKind.Parameter ? `${path}${parameterName(node)}.` : path;
  return headOf(node)
    .filter((child) => !isTypeComputation(child))
    .flatMap((child) => inlineMembersOf(child, inner));
}

/**
 * Whether the object types below a node only serve to compute a type, so that no value has their
 * fields: the pattern of a conditional type, and the inferred type arguments of a constant.
 */
function isTypeComputation(node) {
  const { parent } = node;
  return parent.kind === SyntaxKind.ConditionalType
    ? node === parent.extendsType
    : isInferredInstance(node);
}

function isInferredInstance({ parent, kind, typeArguments }) {
  return (
    parent.kind === SyntaxKind.VariableDeclaration &&
    kind === SyntaxKind.ImportType &&
    Boolean(typeArguments)
  );
}

/** A destructured parameter has no name, so it gets the conventional one. */
function parameterName({ name, parent }) {
  if (name.kind !== SyntaxKind.ObjectBindingPattern) return name.getText();
  const hasOptions = [...parent.parameters].some((other) => other.name.text === "options");
  return hasOptions ? "dependencies" : "options";
}

function baseOf(member, checker) {
  const { parent, name } = member;
  if (parent.kind !== SyntaxKind.ClassDeclaration || !name || !parent.heritageClauses) return;
  if (hasModifier(member, SyntaxKind.StaticKeyword)) return;
  const { escapedName } = checker.getSymbolAtLocation(name);
  const base = [...parent.heritageClauses]
    .flatMap(({ types }) => [...types])
    .find((type) => checker.getPropertyOfType(checker.getTypeAtLocation(type), escapedName));
  return base && referenceTo(base.expression, checker);
}

function referenceTo(name, checker) {
  return { text: name.getText(), target: resolveAlias(checker.getSymbolAtLocation(name), checker) };
}

function signatureOf(node, checker) {
  const { parent } = node;
  if ([parent.typeName, parent.qualifier, parent.exprName].includes(node))
    return [referenceTo(node, checker)];
  if (parent.kind === SyntaxKind.ExpressionWithTypeArguments && node === parent.expression)
    return [referenceTo(node, checker)];
  if (node.kind === SyntaxKind.ObjectBindingPattern) return [{ text: parameterName(parent) }];
  if (isInferredInstance(node)) return [referenceTo(node.qualifier, checker), { text: "<…>" }];
  const choices = parent.kind === SyntaxKind.TypeAliasDeclaration && choicesOf(node, checker);
  if (choices) return [{ text: choices }];
  // The fields are listed as members, so their names are enough to show the shape.
  if (node.kind === SyntaxKind.TypeLiteral && isListed(node)) return [{ text: shapeOf(node) }];
  const source = node.getSourceFile().text;
  const parts = [];
  let at = (node.qualifier ?? node).getStart();
  for (const child of headOf(node).filter(({ end }) => end > at)) {
    parts.push({ text: source.slice(at, child.getStart()) }, ...signatureOf(child, checker));
    at = child.end;
  }
  return node.name && node.members
    ? parts.concat(closingOf(node))
    : [...parts, { text: source.slice(at, node.end) }];
}

/** Spells out a union of strings that is derived from a constant, which readers cannot look up. */
function choicesOf(node, checker) {
  if (!node.getText().includes("typeof ")) return undefined;
  const types = checker.getTypeFromTypeNode(node).getTypes();
  if (!types?.every((type) => type.isStringLiteralType())) return undefined;
  return types
    .map(({ value }) => `"${value}"`)
    .sort()
    .join(" | ");
}

function closingOf({ typeParameters, heritageClauses }) {
  return typeParameters && !heritageClauses ? [{ text: ">" }] : [];
}

function isListed(node) {
  return !node.parent || (!isTypeComputation(node) && isListed(node.parent));
}

function shapeOf({ members }) {
  const names = [...members].map(({ name, type }) => {
    if (type?.kind === SyntaxKind.LiteralType) return `${name.getText()}: ${type.getText()}`;
    return name?.getText() ?? "…";
  });
  return `{ ${names.length > 8 ? "…" : names.join(", ")} }`;
}
