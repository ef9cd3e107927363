// Accepts both constructor forms of a component. The current form takes the required dependency
// first: `new PortalRegistry(client, { prefix })`. The deprecated form takes it after the options:
// `new PortalRegistry({ prefix }, { client })`.

import { typeName } from "../base/encoding/to-bytes.ts";
import { Status, StatusError } from "../base/status.ts";

const methodOf = { client: "namespace", registry: "getService" } as const;

/**
 * Merges the arguments of either form into one object. Throws INVALID_ARGUMENT if the required
 * dependency is missing.
 */
export function readConstructorArguments<Arguments>(
  name: keyof typeof methodOf,
  first: object,
  second: object | undefined,
  rules: { read(options: object): object },
): Arguments {
  if (methodOf[name] in Object(first))
    return { ...rules.read(second ?? {}), [name]: first } as Arguments;
  if (name in Object(second)) {
    const { [name]: required, ...options }: Record<string, unknown> = { ...first, ...second };
    return { ...rules.read(options), [name]: required } as Arguments;
  }
  const text = `The first argument must be the ${name}, not ${typeName(first)}: pass (${name}, options)`;
  throw new StatusError(Status.INVALID_ARGUMENT, text);
}
