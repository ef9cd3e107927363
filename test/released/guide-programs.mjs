// Extracts the JavaScript blocks of the guides in docs/ into programs, which stand for the code that
// users have copied from the manual. Run one with `node PROGRAM ENDPOINT`.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const docs = fileURLToPath(new URL("../../docs", import.meta.url));
/** Pages whose blocks together form one program, by program name. */
const pages = {
  "client-guide.mjs": "store/node.md",
  "groupcache-guide.mjs": "libraries/cache.md",
  "grpc-guide.mjs": "libraries/grpc.md",
  "micro-guide.mjs": "libraries/toolkit.md",
  "events-guide.mjs": "libraries/events.md",
};

/** Writes one program for each page into `folder`, and returns the programs' file names. */
export function writeGuidePrograms(folder) {
  const write = (name, about, lines) =>
    writeFileSync(join(folder, name), `${[`// ${about}`, ...lines].join("\n").trimEnd()}\n`);
  for (const [name, page] of Object.entries(pages)) {
    const program = blocksOf(page, "js").join("\n");
    const withEndpoint = program
      .replaceAll('"127.0.0.1:2379"', "process.argv[2]")
      .replace('dataDir: "./data"', "memory: true");
    write(name, `The program of docs/${page}.`, [withEndpoint]);
  }
  mkdirSync(join(folder, "proto"), { recursive: true });
  writeFileSync(join(folder, "proto/greeter.proto"), blocksOf("libraries/grpc.md", "proto")[0]);
  return Object.keys(pages);
}

function blocksOf(page, language) {
  const text = readFileSync(join(docs, page), "utf8");
  const blocks = text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, "gms"));
  return Array.from(blocks, ([, block]) => block);
}
