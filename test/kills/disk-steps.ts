// Intercepts the asynchronous operations of node:fs that change files. Each one runs synchronously
// instead, so that an observer never sees another operation in flight. Operations that a kill can
// interrupt are split: a write into two halves, and a recursive one into a step for each entry.
//
// MemoryDisk cannot serve here, because the commands also use links, locks and temporary directories.

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join, relative } from "node:path";

type Operation = (...args: never[]) => unknown;
type OnStep = (operation: string, file: string | number) => void;

/** Calls `beforeStep` before each step that may change a file below `root`. */
export function interceptDisk(root: string, beforeStep: (step: string) => void): Disposable {
  const paths = new Map<number, string>();
  const step: OnStep = (operation, file) => {
    const path = typeof file === "number" ? paths.get(file) : String(file);
    if (path?.startsWith(root)) beforeStep(`${operation} ${relative(root, path)}`);
  };
  const undo: (() => void)[] = [];
  const replace = (module: object, name: string, operation: Operation): void => {
    const original = Reflect.get(module, name);
    undo.push(() => Reflect.set(module, name, original));
    Reflect.set(module, name, operation);
  };
  for (const [name, operation] of Object.entries(pathOperations(step)))
    replace(fs.promises, name, async (...args) => operation(...args));
  for (const [name, operation] of Object.entries(descriptorOperations(step, paths))) {
    replace(fs, name, (...args) => {
      const done = args.pop() as unknown as (error: unknown, result?: unknown) => void;
      try {
        setImmediate(done, null, operation(...args));
      } catch (error) {
        setImmediate(done, error);
      }
    });
  }
  syncBuiltinESMExports();
  return {
    [Symbol.dispose]() {
      for (const restore of undo) restore();
      syncBuiltinESMExports();
    },
  };
}

function pathOperations(step: OnStep): Record<string, Operation> {
  const atomic =
    (name: string, targetIndex = 0): Operation =>
    (...args: string[]) => {
      step(name, args[targetIndex] as string);
      return Reflect.get(fs, `${name}Sync`)(...args);
    };
  function rm(path: string, options?: fs.RmOptions): void {
    if (options?.recursive && fs.lstatSync(path, { throwIfNoEntry: false })?.isDirectory())
      for (const name of fs.readdirSync(path)) rm(join(path, name), options);
    step("rm", path);
    fs.rmSync(path, options);
  }
  function mkdir(path: string, options?: fs.MakeDirectoryOptions): string | undefined {
    const needsParent = options?.recursive && !fs.existsSync(dirname(path));
    const first = needsParent ? mkdir(dirname(path), options) : undefined;
    step("mkdir", path);
    const created = fs.mkdirSync(path, options);
    return first ?? created;
  }
  function writeFile(path: string, data: string | Buffer, options?: fs.WriteFileOptions): void {
    step("create", path);
    fs.writeFileSync(path, "", options);
    step("write", path);
    fs.appendFileSync(path, data);
  }
  return {
    rm,
    mkdir,
    writeFile,
    copyFile: (from: string, to: string) => writeFile(to, fs.readFileSync(from)),
    rename: atomic("rename", 1),
    link: atomic("link", 1),
    symlink: atomic("symlink", 1),
    mkdtemp: atomic("mkdtemp"),
    rmdir: atomic("rmdir"),
    unlink: atomic("unlink"),
    utimes: atomic("utimes"),
  };
}

/** Syncs are skipped, because the page cache survives a kill. */
function descriptorOperations(step: OnStep, paths: Map<number, string>): Record<string, Operation> {
  return {
    open(path: string, flags: number | string, mode?: number) {
      const isNumeric = typeof flags === "number";
      if (isNumeric ? flags & fs.constants.O_CREAT : flags !== "r") step("create", path);
      const descriptor = fs.openSync(path, isNumeric ? flags & ~fs.constants.O_DSYNC : flags, mode);
      paths.set(descriptor, String(path));
      return descriptor;
    },
    write(descriptor: number, bytes: Buffer, start: number, length: number, position: number) {
      // The kernel checks for a fatal signal only between pages.
      const half = Math.max(0, ((position + length / 2) & ~4095) - position);
      step("write", descriptor);
      if (half > 0) {
        fs.writeSync(descriptor, bytes, start, half, position);
        step("write the rest of", descriptor);
      }
      return half + fs.writeSync(descriptor, bytes, start + half, length - half, position + half);
    },
    ftruncate(descriptor: number, sizeBytes: number) {
      step("truncate", descriptor);
      fs.ftruncateSync(descriptor, sizeBytes);
    },
    fsync() {},
    fdatasync() {},
  };
}
