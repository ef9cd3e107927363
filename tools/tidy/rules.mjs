// The tidy rules. Each is a pure function of one file's path and text, and returns `{ path, line,
// message }` problems whose message includes the remedy.
import { posix } from "node:path";
import {
  fileExceptions,
  impureNames,
  insides,
  layers,
  nodeModuleOwners,
  openToAll,
  packageOwners,
  pureFolders,
  reachable,
  typeExceptions,
} from "./layers.mjs";
import { repeatableImplementation, repeatableWrites } from "./repeatable-writes.mjs";
import { codeOnly, importsOf, lineAt } from "./source-text.mjs";

export const maxLines = 500;

/** A file that is this short has room to grow, so it may not be listed as an exception. */
const comfortableLines = 450;

// The words are split in two so that this file passes its own check.
const unfinishedMarks = new RegExp(
  `\\b(?:${["TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"].join("|")})\\b`,
);
const machinePaths = new RegExp(
  `(?:^|[\\s"'\`(=:])/(?:${["wo" + "rk", "ro" + "ot", "ho" + "me"].join("|")})/[\\w.]`,
  "m",
);

/**
 * Returns the layer that a file belongs to: "rpc" for src/rpc/http2/sender.ts, "store/wal" for
 * src/store/wal/wal.ts and "" for src/main.ts. Returns undefined for a file outside src/.
 */
export function folderOf(path) {
  const parts = path.split("/");
  if (parts[0] !== "src") return undefined;
  if (parts.length === 2) return "";
  const subfolder = `${parts[1]}/${parts[2]}`;
  // Every folder in store/ is a layer, so a new one must be added to the table.
  return subfolder in layers || parts[1] === "store" ? subfolder : parts[1];
}

const isTest = (path) =>
  /\.(?:test|bench)\.(?:ts|mjs)$/.test(path) || /(?:^|\/)(?:testing|fixtures)\//.test(path);
const isCode = (path) => /\.(?:ts|tsx|mts|mjs|js)$/.test(path);
const isGenerated = (path) => path.startsWith("src/wire/generated/");

/** Reports whether the import rules apply to a file. */
export const isProductCode = (path) =>
  path.startsWith("src/") && isCode(path) && !isTest(path) && !isGenerated(path);

/**
 * Returns all problems in one file. `exception` is the file's `{ maxLines, reason }` entry in
 * exceptions.json, which lists files that have one job and need more lines than the usual limit.
 */
export function checkFile(path, text, exception) {
  if (isGenerated(path)) return [];
  const problems = [...checkMarks(path, text), ...checkMachinePaths(path, text)];
  if (!isCode(path)) return problems;
  problems.push(...checkLength(path, text, exception));
  // Tests need no header comment, because their file name identifies the subject.
  if (isTest(path)) return problems;
  problems.push(...checkHeader(path, text));
  if (/^(?:src|examples)\//.test(path)) problems.push(...checkRepeatable(path, text));
  const folder = folderOf(path);
  if (folder === undefined) return problems;
  if (layers[folder] === undefined) {
    const message = `the folder src/${folder} is not in the import table; add it to tools/tidy/layers.mjs and to ARCHITECTURE.md`;
    return [...problems, { path, line: 1, message }];
  }
  problems.push(...checkImports(path, text, folder));
  problems.push(...checkInsides(path, text, insides));
  if (pureFolders.includes(folder)) problems.push(...checkPurity(path, text, folder));
  return problems;
}

function checkMarks(path, text) {
  const match = unfinishedMarks.exec(text);
  if (!match) return [];
  const message = `"${match[0]}" marks unfinished work; finish it, or open an issue and remove the mark`;
  return [{ path, line: lineAt(text, match.index), message }];
}

function checkMachinePaths(path, text) {
  const match = machinePaths.exec(text);
  if (!match) return [];
  const message = `"${match[0].trim()}..." is a machine-specific path; make it relative to the repository or a temporary directory`;
  return [{ path, line: lineAt(text, match.index + 1), message }];
}

function checkHeader(path, text) {
  const body = text.replace(/^#![^\n]*\n/, "").trimStart();
  if (body.startsWith("//") || body.startsWith("/*")) return [];
  const message =
    "the file has no header; start it with a comment that states its responsibility and its invariants";
  return [{ path, line: 1, message }];
}

function checkLength(path, text, exception) {
  const lines = text.split("\n").length - (text.endsWith("\n") ? 1 : 0);
  const limit = exception?.maxLines ?? maxLines;
  if (lines > limit) {
    const message = `${lines} lines, and the limit is ${limit}; split the file if it has two jobs, or else give it a limit and a reason in tools/tidy/exceptions.json`;
    return [{ path, line: limit + 1, message }];
  }
  if (exception === undefined) return [];
  if (lines <= comfortableLines) {
    const message = `only ${lines} lines; remove its entry from tools/tidy/exceptions.json`;
    return [{ path, line: 1, message }];
  }
  if (!exception.reason) {
    const message = `its entry in tools/tidy/exceptions.json has no "reason"; state the file's one job there`;
    return [{ path, line: 1, message }];
  }
  return [];
}

function checkRepeatable(path, text) {
  if (repeatableImplementation.includes(path)) return [];
  const code = codeOnly(text);
  const uses = [...code.matchAll(/(?<!#)\brepeatable\b(?!: false\b)/g)];
  const { length } = repeatableWrites[path] ?? [];
  if (uses.length === length) return [];
  const message = `uses of "repeatable": ${uses.length}, but tools/tidy/repeatable-writes.mjs lists ${length}; give each write a condition that defeats its late copy, and state it there`;
  return [{ path, line: lineAt(code, uses.at(-1)?.index ?? 0), message }];
}

function checkImports(path, text, folder) {
  const problems = [];
  for (const { specifier, line, typeOnly } of importsOf(text)) {
    const message = specifier.startsWith(".")
      ? folderProblem(path, folder, specifier, typeOnly)
      : specifier.startsWith("node:")
        ? nodeProblem(path, folder, specifier, typeOnly)
        : packageProblem(path, folder, specifier, typeOnly);
    if (message) problems.push({ path, line, message });
  }
  return problems;
}

function folderProblem(path, folder, specifier, typeOnly) {
  const target = posix.join(posix.dirname(path), specifier);
  const other = folderOf(target);
  if (other === undefined)
    return `imports ${target}, which is outside src/; move what is needed into src/`;
  if (isTest(target))
    return `imports ${target}, which is a test helper; product code may not use it`;
  const allowed = layers[folder];
  if (other === folder || allowed === "*" || (openToAll.includes(other) && folder !== "base"))
    return undefined;
  if (allowed.includes(other)) return undefined;
  if (fileExceptions[folder]?.includes(target)) return undefined;
  if (typeOnly && (reachable(folder).has(other) || typeExceptions[folder]?.includes(other)))
    return undefined;
  const may = allowed.length === 0 ? "only base and wire" : `base, wire, ${allowed.join(", ")}`;
  return (
    `src/${folder} may not import src/${other || "*.ts"} (${specifier}); it may import ${may}. ` +
    "Move the shared part down, pass it in as an argument, or import only its type where the table reaches it"
  );
}

/** Checks a file against each of `tables` that describes one of the folders above it. */
export function checkInsides(path, text, tables) {
  return Object.entries(tables).flatMap(([folder, table]) =>
    checkInside(path, text, folder, table),
  );
}

function checkInside(path, text, folder, table) {
  const own = subfolderOf(path, folder);
  if (own === undefined || own === "") return [];
  const name = `src/${folder}/${own}`;
  const allowed = table[own];
  if (allowed === undefined) {
    const message = `the folder ${name} is not in the table of src/${folder}; add it to tools/tidy/layers.mjs and to ARCHITECTURE.md`;
    return [{ path, line: 1, message }];
  }
  return importsOf(text).flatMap(({ specifier, line }) => {
    if (!specifier.startsWith(".")) return [];
    const target = posix.join(posix.dirname(path), specifier);
    const other = subfolderOf(target, folder);
    if (other === undefined || other === own || allowed.includes(other)) return [];
    const reason =
      other === ""
        ? `the files at the top of src/${folder} assemble its subfolders`
        : `of its siblings, it may import ${allowed.join(", ") || "none"}`;
    const message = `${name} may not import ${target}: ${reason}. Move the shared part down, or pass it in as an argument`;
    return [{ path, line, message }];
  });
}

/**
 * Returns the subfolder of `folder` that contains a file, "" for a file at the top of `folder`, and
 * undefined for a file outside it.
 */
function subfolderOf(path, folder) {
  const prefix = `src/${folder}/`;
  if (!path.startsWith(prefix)) return undefined;
  const parts = path.slice(prefix.length).split("/");
  return parts.length === 1 ? "" : parts[0];
}

function nodeProblem(path, folder, specifier, typeOnly) {
  if (typeOnly) return undefined;
  if (pureFolders.includes(folder)) {
    return `src/${folder} is pure and may not import ${specifier}; take what it gives as an argument`;
  }
  for (const [pattern, owners, advice] of nodeModuleOwners) {
    if (pattern.test(specifier) && !isOwned(path, owners)) {
      return `src/${folder} may not import ${specifier}: ${advice}`;
    }
  }
  return undefined;
}

function packageProblem(path, folder, specifier, typeOnly) {
  const name = specifier
    .split("/")
    .slice(0, specifier.startsWith("@") ? 2 : 1)
    .join("/");
  const owners = packageOwners[name];
  if (owners === undefined) {
    return `the package ${name} is not one that src/ may use; see packageOwners in tools/tidy/layers.mjs`;
  }
  if (typeOnly || isOwned(path, owners)) return undefined;
  return `src/${folder} may not import ${name}; it belongs to src/${owners.join(", src/")}`;
}

/** An owner is a layer, or a folder at any depth inside one. */
export function isOwned(path, owners) {
  return owners.some((owner) =>
    owner in layers ? owner === folderOf(path) : path.startsWith(`src/${owner}/`),
  );
}

function checkPurity(path, text, folder) {
  const problems = [];
  const code = codeOnly(text);
  for (const [pattern, name, advice] of impureNames) {
    const match = pattern.exec(code);
    if (!match) continue;
    const message = `src/${folder} is pure and may not use ${name}; ${advice}`;
    problems.push({ path, line: lineAt(text, match.index), message });
  }
  return problems;
}
