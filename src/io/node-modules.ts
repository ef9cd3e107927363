// Parts of Node that most clients never use, loaded at their first use. Imported in the usual way they are a third of
// what loading the client costs.

import { createRequire } from "node:module";

export const nodeTls = () => load<typeof import("node:tls")>("node:tls");
export const nodeDns = () => load<typeof import("node:dns")>("node:dns");
export const nodeFs = () => load<typeof import("node:fs")>("node:fs");
export const nodeOs = () => load<typeof import("node:os")>("node:os");
export const nodeChildProcess = () =>
  load<typeof import("node:child_process")>("node:child_process");
export const nodeCluster = () => load<typeof import("node:cluster").default>("node:cluster");
export const nodeTty = () => load<typeof import("node:tty")>("node:tty");
export const nodeZlib = () => load<typeof import("node:zlib")>("node:zlib");

function load<Module>(name: string): Module {
  // Node 21 to 22.2 lack the first way. For Node's own modules any path will do.
  return (process.getBuiltinModule?.(name) ?? createRequire(process.execPath)(name)) as Module;
}
