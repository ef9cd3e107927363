// Recognizes a SQLite database by the header that its file format defines. The exit code of sqlite3
// cannot tell an upload that only resembles one from a failed copy, because newer versions use 1 for both.

import { constants, type Stats } from "node:fs";
import { open } from "node:fs/promises";

const headerBytes = 100;
/** These errors mean that the app has just deleted the file, or replaced it with a link or a socket. */
const replacedCodes = ["ENOENT", "ELOOP", "ENXIO"];

/** It neither follows a link nor blocks. It rejects if the file exists but cannot be read. */
export async function isDatabase(path: string, stats: Stats): Promise<boolean> {
  // A database consists of whole pages, which spares most uploads from being opened.
  if (!stats.isFile() || stats.size % 512 !== 0) return false;
  const header = await readHeader(path);
  const pageBytes = header.readUInt16BE(16) === 1 ? 65_536 : header.readUInt16BE(16);
  const hasPageSize = pageBytes >= 512 && Number.isInteger(Math.log2(pageBytes));
  const hasReadVersion = header.readUInt8(19) <= 2;
  const hasPayloadFractions = header.subarray(21, 24).equals(Buffer.of(64, 32, 32));
  const hasName = header.toString("latin1", 0, 16) === "SQLite format 3\0";
  return hasName && hasPageSize && hasReadVersion && hasPayloadFractions;
}

/**
 * Whether a database is encrypted from the middle of its header on, as with SQLCipher's
 * `cipher_plaintext_header_size`. The cipher reserves space in each page, and covers the bytes of the
 * header that are otherwise zero. A file whose whole header is encrypted does not pass `isDatabase`.
 */
export async function isEncrypted(path: string): Promise<boolean> {
  const header = await readHeader(path);
  return header.readUInt8(20) > 0 && header.subarray(72, 92).some((byte) => byte !== 0);
}

async function readHeader(path: string): Promise<Buffer> {
  const header = Buffer.alloc(headerBytes);
  await open(path, constants.O_NOFOLLOW | constants.O_NONBLOCK)
    .then((file) => file.read(header, 0, headerBytes, 0).finally(() => file.close()))
    .catch((error) => {
      if (!replacedCodes.includes(error.code)) throw error;
    });
  return header;
}
