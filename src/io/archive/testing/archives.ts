// Builds archives with arbitrary entries, and writes and reads directory trees, for tests.

import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { Header, type HeaderData, Pax } from "tar";

export interface TestEntry extends Pick<HeaderData, "type" | "linkpath" | "mode" | "size"> {
  readonly path: string;
  readonly content?: string | Buffer;
}

/** Returns an uncompressed archive. Nothing is validated, and the default type is a file. */
export function tarOf(entries: readonly TestEntry[]): Buffer {
  const blocks = entries.flatMap(({ content = "", ...data }) => {
    const body = Buffer.from(content);
    const block = Buffer.alloc(512);
    const header = new Header({ type: "File", mode: 0o644, size: body.length, ...data });
    const pax = header.encode(block) ? [new Pax(data).encode()] : [];
    return [...pax, block, body, Buffer.alloc((512 - (body.length % 512)) % 512)];
  });
  return Buffer.concat([...blocks, Buffer.alloc(1024)]);
}

export function writeTree(root: string, files: Readonly<Record<string, string | Buffer>>): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
  }
}

/** Maps each path to "/" for a directory, "-> TARGET" for a link, or the file's content. */
export function readTree(root: string, prefix = ""): Record<string, string> {
  const tree: Record<string, string> = {};
  for (const name of readdirSync(join(root, prefix))) {
    const [path, file] = [prefix + name, join(root, prefix, name)];
    const stats = lstatSync(file);
    if (stats.isDirectory()) Object.assign(tree, { [path]: "/" }, readTree(root, `${path}/`));
    else if (stats.isSymbolicLink()) tree[path] = `-> ${readlinkSync(file)}`;
    else tree[path] = `${stats.mode & 0o100 ? "executable " : ""}${readFileSync(file, "latin1")}`;
  }
  return tree;
}
