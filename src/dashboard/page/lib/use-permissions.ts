// The signed-in user's permissions, which the page uses to hide actions that would be denied. The
// store still enforces them, so every action is offered if the permissions cannot be loaded.

import { keyBytes } from "../../../operations/key-files/key-text.ts";
import type { OwnPrefixesView } from "../../api.ts";
import { session, withQuery } from "./request.ts";
import { useStore } from "./store.ts";
import { useResource } from "./use-resource.ts";

/** The localStorage key that holds the name of the signed-in user. */
export const userKey = "portal-user";

export interface Permissions {
  /** The readable prefixes, or undefined while they are unknown. */
  readonly prefixes: readonly string[] | undefined;
  readonly mayWriteSome: boolean;
  /** Whether the user may do what requires the root role, or undefined while that is unknown. */
  readonly mayAdminister: boolean | undefined;
  mayWrite(key: string): boolean;
}

export function usePermissions(): Permissions {
  const name = useStore(session)?.state === "signed-in" ? localStorage.getItem(userKey) : null;
  const url = name ? withQuery("/api/own-prefixes", { name }) : undefined;
  const { value, failure } = useResource<OwnPrefixesView>(url);
  const writable = value?.writable ?? (url && !failure ? [] : [{ from: "" }]);
  return {
    prefixes: value?.prefixes,
    mayWriteSome: writable.length > 0,
    mayAdminister: value ? value.isRoot === true : url && !failure ? undefined : true,
    mayWrite(key) {
      const hex = Array.from(keyBytes(key) ?? [], (byte) =>
        byte.toString(16).padStart(2, "0"),
      ).join("");
      return writable.some(({ from, to }) => hex >= from && (to === undefined || hex < to));
    },
  };
}

export function useMayChangeWorker(name = ""): boolean {
  return usePermissions().mayWrite(`scheduler/workers/${name}`);
}
