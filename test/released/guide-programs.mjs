// The JavaScript of the guides in docs/ as programs: what users have copied from there. `node PROGRAM ENDPOINT` runs them.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const docs = fileURLToPath(new URL("../../docs", import.meta.url));
/** Pages whose blocks stand alone, and what they have in common. */
const imports = [
  'import { allKeys, Client, compare, hasReason, op, Portal, prefix, range } from "portal-kv";',
];
const pagesOfBlocks = ["client"];
/** Pages whose blocks are one program. */
const pagesOfOne = [
  "groupcache",
  "grpc",
  "micro",
  "events",
  "micro/access",
  "micro/inspect",
  "micro/state",
];

/** Writes PAGE-guide.mjs for each page. Returns their names. */
export function writeGuidePrograms(folder) {
  const write = (name, about, lines) =>
    writeFileSync(join(folder, name), `${[`// ${about}`, ...lines].join("\n").trimEnd()}\n`);
  for (const page of pagesOfBlocks) {
    write(programOf(page), `The blocks of docs/${page}.md, one after the other.`, [
      ...imports,
      "const client = new Client({ endpoints: process.argv[2] });",
      ...blocksOf(page, "js").map((block) => `{\n${block}}`),
      "await client.close();",
    ]);
  }
  for (const page of pagesOfOne) {
    const program = blocksOf(page, "js").join("\n");
    const withEndpoint = program.replaceAll('"127.0.0.1:2379"', "process.argv[2]");
    write(programOf(page), `The program of docs/${page}.md.`, [withEndpoint]);
  }
  mkdirSync(join(folder, "proto"), { recursive: true });
  writeFileSync(join(folder, "proto/greeter.proto"), blocksOf("grpc", "proto")[0]);
  return [...pagesOfBlocks, ...pagesOfOne].map(programOf);
}

function programOf(page) {
  return `${page.replace("/", "-")}-guide.mjs`;
}

function blocksOf(page, language) {
  const text = readFileSync(join(docs, `${page}.md`), "utf8");
  const blocks = text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, "gms"));
  return Array.from(blocks, ([, block]) => block);
}
