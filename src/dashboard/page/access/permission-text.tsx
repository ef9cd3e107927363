// Describes permissions in words.

import type { KeyScope, PermissionType } from "../../admin-api.ts";

export const permissionLabels: Readonly<Record<PermissionType, string>> = {
  read: "Read",
  write: "Write",
  readwrite: "Read and write",
};

/** Shows a scope with its keys set off as code. */
export function Scope({ scope }: { readonly scope: KeyScope }) {
  return (
    <span class="scope">
      {partsOf(scope).map((part, index) => (index % 2 ? <code key={part}>{part}</code> : part))}
    </span>
  );
}

export function describeScope(scope: KeyScope): string {
  return partsOf(scope).join("");
}

/** Returns words and keys, alternately. */
function partsOf(scope: KeyScope): string[] {
  switch (scope.kind) {
    case "all":
      return ["all keys"];
    case "key":
      return ["the key ", scope.key];
    case "prefix":
      return ["keys under ", scope.key];
    case "from":
      return scope.key === "" ? ["all keys"] : ["keys from ", scope.key, " onward"];
    case "range":
      return ["keys from ", scope.key, " to before ", scope.end];
  }
}
