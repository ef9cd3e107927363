// Reads environment variables for the library. Every variable that it reads is an optional setting,
// so one that Deno does not permit counts as unset, instead of throwing or prompting.

export type Environment = Readonly<Record<string, string | undefined>>;

interface DenoPermissions {
  querySync(permission: { name: "env"; variable?: string }): { state: string };
}

/** Returns `process.env`, or a view of its permitted variables that cannot be enumerated. */
export function readEnvironment(): Environment {
  const permissions = (globalThis as { Deno?: { permissions: DenoPermissions } }).Deno?.permissions;
  if (permissions === undefined || permissions.querySync({ name: "env" }).state === "granted")
    return process.env;
  const get = (_: object, variable: string | symbol) =>
    typeof variable === "string" &&
    permissions.querySync({ name: "env", variable }).state === "granted"
      ? process.env[variable]
      : undefined;
  return new Proxy({}, { get });
}
