// Names that callers choose from, such as relations and orders.

import { invalidArgument } from "./errors.ts";

/** What `choices` has under `name`. Throws for other names: a message without the field would mean the first choice. */
export function chosen<Name extends string, Choice>(
  choices: Readonly<Record<Name, Choice>>,
  name: Name,
): Choice {
  if (Object.hasOwn(choices, name)) return choices[name];
  const text = `There is no choice ${JSON.stringify(name)}; give one of ${Object.keys(choices).join(", ")}`;
  throw invalidArgument(text);
}
