// Converts between the entries of `keep` in portal.yaml, which may state their type, and the fields
// `keep` and `keepTypes` of a worker. A file that states no type produces no `keepTypes`, because
// earlier releases cannot read that field. They accept and ignore a trailing slash, so it states no type.

import { z } from "zod";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { isDeclaredFile, type KeepTypes, pathSchema } from "../../shared/model/kept-data.ts";
import type { Fields } from "../import/draft.ts";

export const typedEntrySchema = z.union([
  z.strictObject({ file: z.string().describe("The path of a kept file.") }),
  z.strictObject({ directory: z.string().describe("The path of a kept directory.") }),
]);

/** Throws a ControlError for an invalid type. The worker's schema reports all other mistakes. */
export function splitKeepEntries(entries: unknown): Fields {
  if (!Array.isArray(entries)) return {};
  const types: { files?: string[]; directories?: string[] } = {};
  const keep = entries.map((entry: unknown, index) => {
    const refuse = (message: string) =>
      new ControlError("invalid", "", { fields: [{ field: `keep.${index}`, message }] });
    if (!isRecord(entry)) return entry;
    const typed = typedEntrySchema.safeParse(entry).data;
    if (!typed) throw refuse("must be a path, `{ file: PATH }` or `{ directory: PATH }`");
    const written = "file" in typed ? typed.file : typed.directory;
    const path = pathSchema.safeParse(written).data;
    if (path === undefined) return written;
    if (isDeclaredFile(types, path) === !("file" in typed))
      throw refuse("is listed as both a file and a directory");
    const list = "file" in typed ? "files" : "directories";
    types[list] = [...(types[list] ?? []), path];
    return path;
  });
  return { keep, ...(Object.keys(types).length > 0 && { keepTypes: types }) };
}

export function joinKeepEntries(keep: readonly string[], types: KeepTypes | undefined): unknown[] {
  return keep.map((path) => {
    const isFile = isDeclaredFile(types, path);
    return isFile === undefined ? path : { [isFile ? "file" : "directory"]: path };
  });
}
