// Turns the error that stopped a server into a message and a suggested remedy.

import { AssertionError } from "../../base/assert.ts";
import { StatusError } from "../../base/status.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { BootstrapError } from "../../store/member/membership/bootstrap-error.ts";

export interface Explanation {
  readonly message: string;
  /** Suggested remedy, or "" if there is none beyond the message. */
  readonly hint: string;
  /** Stack trace. It is set only for errors that indicate a bug in Portal. */
  readonly stack?: string;
}

interface SystemError extends Error {
  readonly code?: string;
  readonly syscall?: string;
  readonly path?: string;
  readonly address?: string;
  readonly port?: number;
}

/** Explains an error. Messages about disk errors mention `dataDir` if the error has no path. */
export function explainServerFailure(error: unknown, dataDir: string): Explanation {
  if (error instanceof ConfigError || error instanceof BootstrapError)
    return { message: error.message, hint: error.hint };
  if (error instanceof StatusError) {
    return {
      message: error.message,
      hint: diskHint(error, dataDir),
    };
  }
  if (!(error instanceof Error)) return { message: String(error), hint: "" };
  const known = explainSystemError(error, dataDir);
  if (known !== undefined) return known;
  const isBug = error instanceof AssertionError || (error as SystemError).code === undefined;
  return {
    message: error.message,
    hint: isBug ? "This is a bug in Portal; please report it with the lines above." : "",
    ...(isBug && error.stack !== undefined ? { stack: error.stack } : {}),
  };
}

/** Returns the hint for the file system error that caused a StatusError, or "" if there is none. */
function diskHint({ cause }: StatusError, dataDir: string): string {
  const isOfFile = cause instanceof Error && (cause as SystemError).syscall !== "listen";
  return (isOfFile && explainSystemError(cause, dataDir)?.hint) || "";
}

function explainSystemError(error: SystemError, dataDir: string): Explanation | undefined {
  const lacksDescriptors = error.code === "EMFILE" || error.code === "ENFILE";
  if (lacksDescriptors) {
    return { message: "too many open files", hint: "Raise the limit: ulimit -n 65536." };
  }
  if (error.syscall === "listen" || error.syscall === "bind") {
    // Node reports the port of a Unix socket as -1.
    const isTcp = error.port !== undefined && error.port >= 0;
    const where = isTcp ? `${error.address}:${error.port}` : (error.address ?? "");
    return explainListenError(error, where);
  }
  switch (isNoSpace(error) ? "ENOSPC" : error.code) {
    case "EACCES":
    case "EPERM":
      return {
        message: `no permission for ${error.path ?? dataDir}`,
        hint: "Run as the user who owns the data directory, or choose another --data-dir.",
      };
    case "EROFS":
      return {
        message: `${error.path ?? dataDir} is on a read-only file system`,
        hint: "Choose a writable --data-dir.",
      };
    case "ENOSPC":
      return {
        message: `no space left for the data directory ${dataDir}`,
        hint: "Free some space on that disk and restart. No acknowledged write has been lost.",
      };
    case "ENOTDIR":
    case "EEXIST":
      return {
        message: `${error.path ?? dataDir} is not a directory`,
        hint: "Choose another --data-dir, or move that file away.",
      };
    case "EISDIR":
      return {
        message: `${error.path ?? `a path in ${dataDir}`} is a directory, but a file was expected`,
        hint: "Restore the file, or restore a backup into an empty data directory.",
      };
    default:
      return undefined;
  }
}

function explainListenError(error: SystemError, where: string): Explanation | undefined {
  switch (error.code) {
    case "EADDRINUSE":
      return {
        message: `the address ${where} is in use`,
        hint: "Another server listens there, perhaps etcd or another Portal. Stop it, or listen elsewhere: --listen-client-urls http://127.0.0.1:2479 --listen-peer-urls http://127.0.0.1:2480.",
      };
    case "EADDRNOTAVAIL":
      return {
        message: `${where} is not an address of this machine`,
        hint: "Listen on an address of this machine, or on 0.0.0.0 for all of them.",
      };
    case "EACCES":
      return {
        message: `no permission to listen on ${where}`,
        hint: "Ports below 1024 need privileges; choose a higher one.",
      };
    default:
      return undefined;
  }
}
