// Checks the length of a Unix socket's path. Older versions of libuv cut a longer path without an
// error, so that the socket appears under another name, and newer ones report only EINVAL.

import { platform } from "../platform/platform.ts";

export function fitsSocketAddress(path: string): boolean {
  return Buffer.byteLength(path) <= platform.maxSocketPathBytes;
}

export function requireSocketPath(path: string): void {
  if (fitsSocketAddress(path)) return;
  const limit = `this system allows ${platform.maxSocketPathBytes} bytes`;
  const message = `the socket path ${path} is too long: ${limit}. Use a shorter or a relative path`;
  throw Object.assign(new Error(message), { code: "ENAMETOOLONG" });
}
