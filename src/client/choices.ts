// Looks up enumerated options, such as comparison operators and sort orders, by name.

import { invalidArgument } from "./errors.ts";

/**
 * Returns `choices[name]`. Throws for an unknown name, because an unset protobuf enum field would
 * silently select the first value.
 */
export function lookUpChoice<Name extends string, Choice>(
  choices: Readonly<Record<Name, Choice>>,
  name: Name,
): Choice {
  if (Object.hasOwn(choices, name)) return choices[name];
  const text = `Unknown value ${JSON.stringify(name)}; expected one of ${Object.keys(choices).join(", ")}`;
  throw invalidArgument(text);
}
