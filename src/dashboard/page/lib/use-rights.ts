// What the person at the page may do, so that nothing is offered that would be refused. The store decides all the same:
// where the rights can not be found out, everything is offered.

import type { OwnPrefixesView } from "../../api.ts";
import { keyBytes } from "../../key-text.ts";
import { session, withQuery } from "./request.ts";
import { useStore } from "./store.ts";
import { useResource } from "./use-resource.ts";

/** Under which the browser remembers who has signed in. */
export const userKey = "portal-user";

export interface Rights {
  /** Where one may read; undefined while that is not known. */
  readonly prefixes: readonly string[] | undefined;
  readonly mayWriteSome: boolean;
  mayWrite(key: string): boolean;
}

export function useRights(): Rights {
  const name = useStore(session)?.state === "signed-in" ? localStorage.getItem(userKey) : null;
  const url = name ? withQuery("/api/own-prefixes", { name }) : undefined;
  const { value, failure } = useResource<OwnPrefixesView>(url);
  const writable = value?.writable ?? (url && !failure ? [] : [{ from: "" }]);
  return {
    prefixes: value?.prefixes,
    mayWriteSome: writable.length > 0,
    mayWrite(key) {
      const hex = Array.from(keyBytes(key) ?? [], (byte) =>
        byte.toString(16).padStart(2, "0"),
      ).join("");
      return writable.some(({ from, to }) => hex >= from && (to === undefined || hex < to));
    },
  };
}

export function useMayChangeWorker(name = ""): boolean {
  return useRights().mayWrite(`scheduler/workers/${name}`);
}
