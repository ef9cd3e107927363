// Loads the page's files, which `npm run build` bundles and compresses, into memory. Browsers may
// cache files with a content hash in their name indefinitely, but must revalidate index.html.

import { installation } from "../../io/installation.ts";

export interface PageFile {
  readonly name: string;
  readonly type: string;
  readonly body: Buffer;
  /** The gzip-compressed body, if the build produced one. */
  readonly compressed: Buffer | undefined;
  readonly isImmutable: boolean;
}

const contentTypes: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  css: "text/css; charset=utf-8",
  svg: "image/svg+xml",
};
const pageDirectory = "dist/dashboard";

/** Returns the files by name. The map is empty if the page has not been built. */
export function readPageFiles(): Map<string, PageFile> {
  const files = new Map<string, PageFile>();
  const names = installation.list(pageDirectory);
  for (const name of names) {
    const type = contentTypes[name.split(".").at(-1) ?? ""];
    if (type === undefined) continue;
    const path = `${pageDirectory}/${name}`;
    const compressed = names.includes(`${name}.gz`) ? installation.read(`${path}.gz`) : undefined;
    const body = installation.read(path);
    files.set(name, { name, type, body, compressed, isImmutable: /-[A-Z0-9]{8}\./.test(name) });
  }
  return files;
}
