// Recognizes a SQLite database by the header that its file format defines. The exit code of sqlite3
// cannot tell an upload that only resembles one from a failed copy, because newer versions use 1 for both.

import { constants, type Stats } from "node:fs";
import { open } from "node:fs/promises";

const headerBytes = 24;
/** These errors mean that the app has just deleted the file, or replaced it with a link or a socket. */
const replacedCodes = ["ENOENT", "ELOOP", "ENXIO"];

/** It neither follows a link nor blocks. It rejects if the file exists but cannot be read. */
export async function isDatabase(path: string, stats: Stats): Promise<boolean> {
  // A database consists of whole pages, which spares most uploads from being opened.
  if (!stats.isFile() || stats.size % 512 !== 0) return false;
  const header = Buffer.alloc(headerBytes);
  await open(path, constants.O_NOFOLLOW | constants.O_NONBLOCK)
    .then((file) => file.read(header, 0, headerBytes, 0).finally(() => file.close()))
    .catch((error) => {
      if (!replacedCodes.includes(error.code)) throw error;
    });
  const pageBytes = header.readUInt16BE(16) === 1 ? 65_536 : header.readUInt16BE(16);
  const hasPageSize = pageBytes >= 512 && Number.isInteger(Math.log2(pageBytes));
  const hasReadVersion = header.readUInt8(19) <= 2;
  const hasPayloadFractions = header.subarray(21).equals(Buffer.of(64, 32, 32));
  const hasName = header.toString("latin1", 0, 16) === "SQLite format 3\0";
  return hasName && hasPageSize && hasReadVersion && hasPayloadFractions;
}
