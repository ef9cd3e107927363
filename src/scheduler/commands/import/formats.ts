// Detects which supervisor a file belongs to, from its content and name.

import { basename } from "node:path";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { importCompose } from "./compose.ts";
import { listOf, type Source } from "./draft.ts";
import { parseData } from "./parse-data.ts";
import { importPm2 } from "./pm2.ts";
import { scriptFilePattern } from "./pm2-file.ts";
import { importProcfile } from "./procfile.ts";
import { importSupervisord } from "./supervisord.ts";
import { importSystemd } from "./systemd.ts";

export const importers = {
  pm2: importPm2,
  procfile: importProcfile,
  supervisord: importSupervisord,
  systemd: importSystemd,
  compose: importCompose,
} as const;

export type Format = keyof typeof importers;

/**
 * Returns the file's format, or undefined for an unknown format or one of Portal's own worker
 * files.
 */
export function formatOf({ path, text }: Pick<Source, "path" | "text">): Format | undefined {
  const first = firstItem(text);
  if (isRecord(first.run)) return undefined;
  if (scriptFilePattern.test(path)) return "pm2";
  if (/^procfile\b|\.procfile$/i.test(basename(path))) return "procfile";
  if (isRecord(first.services)) return "compose";
  if (first.apps || first.pm2 || first.script) return "pm2";
  if (/^[ \t]*\[(Service|Timer)\]/im.test(text)) return "systemd";
  if (/^[ \t]*\[(program:.+|supervisord|include)\]/im.test(text)) return "supervisord";
  return /^\[Unit\]/m.test(text) ? "systemd" : undefined;
}

function firstItem(text: string) {
  const first = text.split(/^---/m).find((document) => /^[ \t]*[^\s#%]/m.test(document));
  try {
    return listOf(parseData(first ?? "")).find(isRecord) ?? {};
  } catch {
    return {};
  }
}
