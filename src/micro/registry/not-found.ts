// Builds the errors for a service that is not found. They name the registry and the services it
// lists, because the usual cause is a misspelled name or two programs using different registries.

import { Status, StatusError } from "../../base/status.ts";
import type { Registry, ServiceRecord } from "./registry.ts";

const maxNames = 10;

/**
 * Returns the error for an unknown service. It never rejects, and mentions a failure to list the
 * services in the message.
 */
export async function serviceNotFound(registry: Registry, service: string): Promise<StatusError> {
  const action = `Cannot find the service "${service}" in ${describeRegistry(registry)}`;
  const listing = await registry.listServices().then(
    (names) => (names.length === 0 ? "it lists no services" : `it lists ${listed(names)}`),
    (error: Error) => `listing its services also failed (${error.message})`,
  );
  const advice = "Start the service, or check its name and the registry's address";
  return new StatusError(Status.NOT_FOUND, `${action}: ${listing}. ${advice}`, {
    notExecuted: true,
  });
}

/** Returns the error for a service whose nodes all fail the filters. */
export function nodeNotFound(
  registry: Registry,
  service: string,
  versions: readonly ServiceRecord[],
): StatusError {
  const action = `Cannot find a node of "${service}" that passes the filters`;
  const counts = versions.map(({ version, nodes }) => `${nodes.length} of version ${version}`);
  const listing = `${describeRegistry(registry)} lists ${listed(counts)}`;
  return new StatusError(Status.NOT_FOUND, `${action}: ${listing}. Relax the filters`, {
    notExecuted: true,
  });
}

/** Describes a registry for error messages, for example "the portal registry at 127.0.0.1:2379". */
export function describeRegistry({ name, address }: Registry): string {
  return `the ${name} registry${address === undefined ? "" : ` at ${address}`}`;
}

function listed(items: readonly string[]): string {
  const more = items.length - maxNames;
  return items.slice(0, maxNames).join(", ") + (more > 0 ? ` and ${more} more` : "");
}
