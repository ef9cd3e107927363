// Small files that consist of a line of JSON and a line with its checksum.

import { updateCrc32c } from "../../../base/encoding/crc32c.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile } from "../../../io/disk/text-file.ts";

export function encodeChecked(value: object): string {
  return withChecksum(JSON.stringify(value));
}

/** Resolves to undefined if the file is missing, unreadable or damaged. */
export async function readChecked<Value>(disk: Disk, path: string): Promise<Value | undefined> {
  const text = await readTextFile(disk, path).catch(() => undefined);
  const json = text?.split("\n")[0];
  return json && text === withChecksum(json) ? JSON.parse(json) : undefined;
}

function withChecksum(json: string): string {
  return `${json}\n${updateCrc32c(0, Buffer.from(json))}\n`;
}
