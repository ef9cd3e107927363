// Formats the entry of one class, function, constant or type as Markdown.
import { code, prose, table } from "../markdown.mjs";

/** `linkTo` returns the URL of a symbol's entry, or undefined if it has none. */
export function entryBlocks({ name, exports, declarations }, linkTo) {
  const origins = exports.map(
    (one) => code(one.entryPoint) + (one.name === name ? "" : ` as ${code(one.name)}`),
  );
  return [
    `### ${name}`,
    ...declarations.flatMap((one) => declarationBlocks(one, linkTo)),
    ...(origins.length > 0 ? [`Exported by ${origins.join(", ")}.`] : []),
  ];
}

function declarationBlocks(declaration, linkTo) {
  const own = declaration.members.filter(({ inheritedFrom }) => !inheritedFrom);
  const members = own.toSorted((a, b) => Boolean(a.deprecated) - Boolean(b.deprecated));
  const rows = members.filter(({ isField }) => isField).flatMap((one) => rowsOf(one, "", linkTo));
  const methods = members.filter(({ isField }) => !isField);
  return [
    signatureText(declaration.signature, linkTo),
    ...commentBlocks(declaration),
    ...(rows.length > 0 ? [table(["Name", "Type", "Description"], rows)] : []),
    ...methods.map((one) => listItem(declarationBlocks(one, linkTo))),
    ...inheritedBlocks(declaration.members, linkTo),
  ];
}

function rowsOf(field, prefix, linkTo) {
  const name = prefix + field.name;
  const row = [
    code(`${field.isStatic ? "static " : ""}${name}${field.isOptional ? "?" : ""}`),
    signatureText(field.signature, linkTo),
    commentBlocks(field).map(inlineExample).join(" "),
  ];
  return [row, ...field.members.flatMap((one) => rowsOf(one, `${name}.`, linkTo))];
}

/** A table cell cannot hold a code block. */
function inlineExample(block) {
  return block.replace(/^```\w*\n|\n```$/g, "`").replace(/\s+/g, " ");
}

function listItem(blocks) {
  return `- ${blocks.join("\n\n").replace(/\n(?=.)/g, "\n  ")}`;
}

function inheritedBlocks(members, linkTo) {
  const namesByBase = new Map();
  for (const { name, inheritedFrom } of members.filter((one) => one.inheritedFrom)) {
    const base = signatureText([inheritedFrom], linkTo);
    namesByBase.set(base, new Set(namesByBase.get(base)).add(code(name)));
  }
  return [...namesByBase].map(([base, names]) => `See ${base} for ${[...names].join(", ")}.`);
}

function commentBlocks({ description, deprecated }) {
  const paragraphs = description
    .split(/(```.*?```)/s)
    .flatMap((part) => (part.startsWith("```") ? part : part.split(/\n(?=\n|- )/).map(prose)));
  return [deprecated && `**Deprecated.** ${prose(deprecated)}`, ...paragraphs].filter(Boolean);
}

/** A code span cannot contain a link, so the signature alternates between spans and links. */
function signatureText(parts, linkTo) {
  let [done, pending] = ["", ""];
  for (const { text, target } of parts) {
    const url = target && linkTo(target);
    if (url) [done, pending] = [`${done}${span(pending)}[${code(text)}](${url})`, ""];
    else pending += text;
  }
  return (done + span(pending.replace(/;$/, ""))).trim();
}

function span(source) {
  const text = source.replace(/\/\*.*?\*\/|\b(export|declare) /gs, "").replace(/\s+/g, " ");
  return text.replace(/\S(.*\S)?/, (inner) =>
    code(inner.includes("`") ? code(` ${inner} `) : inner),
  );
}
