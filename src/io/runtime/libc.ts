// Calls the few functions of Linux's C library that Node does not offer. The calls go through the
// optional package ffi-rs, which is loaded at the first call.

import { existsSync, readFileSync } from "node:fs";
import { ownRequire } from "../../base/own-require.ts";
import { installation } from "../installation.ts";

interface Ffi {
  open(options: { library: string; path: string }): void;
  load(call: Record<string, unknown>): number;
}

/** The values of ffi-rs's DataType and FFITypeTag. */
const types = { int64: 8, bytes: 10, array: 997 } as const;
const loaded: { ffi?: Ffi } = {};

/**
 * Calls a function with integers and pointers to buffers, and returns the whole result register. Use
 * `| 0` on the result of a function that returns an int. Throws if ffi-rs cannot be loaded.
 */
export function callLibc(funcName: string, ...values: (number | Buffer)[]): number {
  loaded.ffi ??= loadFfi();
  const paramsType = values.map((value) =>
    typeof value === "number"
      ? types.int64
      : { ffiTypeTag: types.array, type: types.bytes, length: value.length },
  );
  const options = { library: "libc", funcName, retType: types.int64, freeResultMemory: false };
  return loaded.ffi.load({ ...options, paramsType, paramsValue: values });
}

function loadFfi(): Ffi {
  if (!process.arch.endsWith("64")) throw new Error("calls to the C library need a 64-bit Node");
  const addon = installation.acquireAddon("ffi-rs");
  try {
    const ffi: Ffi = ownRequire()(binaryOf(addon.path));
    // An empty path opens the program itself, which works with both glibc and musl.
    ffi.open({ library: "libc", path: "" });
    return ffi;
  } finally {
    addon.release();
  }
}

/**
 * Returns the package's binary. Its own loader detects musl with a diagnostic report, which looks up
 * the host name of every open socket and waits for every worker thread.
 */
function binaryOf(loaderPath: string): string {
  const maps = "/proc/self/maps";
  if (!loaderPath.endsWith(".js") || !existsSync(maps)) return loaderPath;
  const libc = readFileSync(maps, "latin1").includes("ld-musl") ? "musl" : "gnu";
  return ownRequire().resolve(`@yuuang/ffi-rs-linux-${process.arch}-${libc}`, {
    paths: [loaderPath],
  });
}
