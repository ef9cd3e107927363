// Lists the clients under test, and the applications that each of them runs.
import { join } from "node:path";
import { installApiServer } from "../api-server.mjs";
import { binary } from "../binaries.mjs";
import { Driver } from "./driver.mjs";
import { startApiServerDriver } from "./drivers/kube-apiserver.mjs";
import { driversFolder, installJavaDriver, installPython, installRustDriver } from "./install.mjs";

/**
 * @typedef {(cleanup: () => unknown) => void} Defer
 *
 * @typedef {object} Usage Describes how one application uses its client.
 * @property {"faulty" | "healthy" | "all"} members The members whose endpoints it has.
 * @property {boolean} [isSerial] If true, it only writes, and has one call in flight.
 * @property {number} [delayMs] The time from the start of the fault to its first call.
 *
 * @typedef {object} Client
 * @property {() => unknown} install
 * @property {(defer: Defer, faultyEndpoint: string) => Promise<import("./driver.mjs").ClientDriver>} start
 * @property {Usage[]} usages
 */

const [faulty, healthy, all] = ["faulty", "healthy", "all"].map((members) => ({ members }));
/** Patroni's next cycle can start before or after the member has detected its fault. */
const patroniUsages = [0, 5_000].map((delayMs) => ({ ...all, isSerial: true, delayMs }));

/** @type {Record<string, Client>} */
export const clients = {
  Go: program(() => [binary("clientdriver")]),
  jetcd: program(installJavaDriver),
  Python: python("aetcd", "aetcd_driver.py", [faulty, healthy]),
  Rust: program(installRustDriver),
  etcd3: program(() => [process.execPath, join(driversFolder, "etcd3.mjs")]),
  "Patroni 3.0": python("patroni-3.0", "patroni_driver.py", patroniUsages),
  "Patroni 4.0": python("patroni-4.0", "patroni_driver.py", patroniUsages),
  "kube-apiserver": { install: installApiServer, start: startApiServerDriver, usages: [faulty] },
};

export function installClients() {
  for (const { install } of Object.values(clients)) install();
}

/** @type {(packages: string, script: string, usages: Usage[]) => Client} */
function python(packages, script, usages) {
  return program(() => [...installPython(packages), join(driversFolder, "python", script)], usages);
}

/** @type {(build: () => string[], usages?: Usage[]) => Client} */
function program(build, usages = [faulty, healthy, all]) {
  let command;
  const install = () => {
    command ??= build();
    return command;
  };
  const start = async (defer) => {
    const driver = new Driver(install());
    defer(() => driver.stop());
    return driver;
  };
  return { install, start, usages };
}
