// The error of a service that is not there. It names the registry that was asked and what that knows instead: mostly the
// name is misspelt, or two programs look into different registries.

import { Status, StatusError } from "../../base/status.ts";
import type { Registry, ServiceRecord } from "./registry.ts";

const maxNames = 10;

/** Never rejects: when the registry can not tell its services, the error says so. */
export async function serviceNotFound(registry: Registry, service: string): Promise<StatusError> {
  const action = `Cannot find the service "${service}" in ${nameOf(registry)}`;
  const knows = await registry.listServices().then(
    (names) => (names.length === 0 ? "it knows no service" : `it knows ${listed(names)}`),
    (error: Error) => `and it does not tell which it knows (${error.message})`,
  );
  const advice = "Start the service, or check its name and the registry's address";
  return new StatusError(Status.NOT_FOUND, `${action}: ${knows}. ${advice}`, { notExecuted: true });
}

/** The service is there, but no node of it passes the filters. */
export function nodeNotFound(
  registry: Registry,
  service: string,
  versions: readonly ServiceRecord[],
): StatusError {
  const action = `Cannot find a node of "${service}" that passes the filters`;
  const there = versions.map(({ version, nodes }) => `${nodes.length} of version ${version}`);
  const knows = `${nameOf(registry)} knows ${listed(there)}`;
  return new StatusError(Status.NOT_FOUND, `${action}: ${knows}. Ask for less`, {
    notExecuted: true,
  });
}

/** "the portal registry at 127.0.0.1:2379". */
export function nameOf({ name, address }: Registry): string {
  return `the ${name} registry${address === undefined ? "" : ` at ${address}`}`;
}

function listed(items: readonly string[]): string {
  const more = items.length - maxNames;
  return items.slice(0, maxNames).join(", ") + (more > 0 ? ` and ${more} more` : "");
}
