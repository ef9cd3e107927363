// Runs a program with fixed ports in its own network and PID namespaces, where the system permits
// it. Its ports then cannot conflict, and its child processes die with it.
import { spawnSync } from "node:child_process";

/**
 * A command prefix that sets up the new namespace's interfaces. Besides loopback, it adds a veth
 * pair that leads nowhere, because some tests need a non-loopback address.
 */
const setUpInterfaces = [
  "sh",
  "-c",
  `ip link set lo up || exit
  { ip link add e2e0 type veth peer name e2e1 && ip addr add 10.77.0.1/24 dev e2e0 &&
    ip link set e2e0 up && ip link set e2e1 up && ip route add default dev e2e0; } 2>/dev/null
  exec "$0" "$@"`,
];
const namespacePrefixes = [
  ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", ...setUpInterfaces],
  ["unshare", "--net", ...setUpInterfaces],
];

/** Caches the result of `namespacePrefix`, which starts several programs. */
let prefix;

/**
 * Returns whether network namespaces are available, so that several test programs can run
 * concurrently.
 */
export function hasNetworkNamespaces() {
  return namespacePrefix().length > 0;
}

/**
 * Returns the command prefix that runs a program in its own network namespace, or an empty list if
 * that is not permitted.
 */
export function namespacePrefix() {
  const works = ([command, ...words]) =>
    spawnSync(command, [...words, "true"], { stdio: "ignore" }).status === 0;
  prefix ??= namespacePrefixes.find(works) ?? [];
  return prefix;
}
