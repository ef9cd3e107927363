// Lazy loaders for Node modules that most clients never use. Static imports of them would account
// for a third of the client's load time.

import { ownRequire } from "../base/own-require.ts";

export const nodeTls = () => load<typeof import("node:tls")>("node:tls");
export const nodeDns = () => load<typeof import("node:dns")>("node:dns");
export const nodeFs = () => load<typeof import("node:fs")>("node:fs");
export const nodeOs = () => load<typeof import("node:os")>("node:os");
export const nodeChildProcess = () =>
  load<typeof import("node:child_process")>("node:child_process");
export const nodeCrypto = () => load<typeof import("node:crypto")>("node:crypto");
export const nodeCluster = () => load<typeof import("node:cluster").default>("node:cluster");
export const nodeTty = () => load<typeof import("node:tty")>("node:tty");
export const nodeWorkerThreads = () =>
  load<typeof import("node:worker_threads")>("node:worker_threads");
export const nodeZlib = () => load<typeof import("node:zlib")>("node:zlib");

function load<Module>(name: string): Module {
  // Node 21 to 22.2 lack `getBuiltinModule`.
  return (process.getBuiltinModule?.(name) ?? ownRequire()(name)) as Module;
}
