// What a part can not do without is its first argument: `new PortalRegistry(client, { prefix })`. The deprecated form has
// it behind the options: `new PortalRegistry({ prefix }, { client })`.

import { typeName } from "../base/given-bytes.ts";
import { Status, StatusError } from "../base/status.ts";

const methodOf = { client: "namespace", registry: "getService" } as const;

/** All that either form gives, in one object. Throws INVALID_ARGUMENT when what is required is missing. */
export function requiredFirst<Given>(
  name: keyof typeof methodOf,
  first: object,
  second: object | undefined,
): Given {
  if (methodOf[name] in Object(first)) return { ...second, [name]: first } as Given;
  if (second !== undefined && name in second) return { ...first, ...second } as Given;
  const text = `The first argument must be the ${name}, not ${typeName(first)}: give (${name}, options)`;
  throw new StatusError(Status.INVALID_ARGUMENT, text);
}
