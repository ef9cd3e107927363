// Loads the large parts of the page, such as the editor, when they are first needed.

import { useEffect, useState } from "preact/hooks";
import { RequestFailure } from "./request.ts";

/** Awaits a dynamic import, and rejects with a RequestFailure if its script cannot be loaded. */
export async function loadModule<Module>(load: () => Promise<Module>): Promise<Module> {
  try {
    return await load();
  } catch {
    throw new RequestFailure({
      code: "offline",
      message: "Cannot load this part of the dashboard.",
      hint: "The server may have been stopped or upgraded. Reload the page.",
    });
  }
}

/** Loads a module when the component mounts. Both fields are absent until then. */
export function useModule<Module>(load: () => Promise<Module>) {
  const [state, setState] = useState<{ module?: Module; failure?: RequestFailure }>({});
  useEffect(() => {
    loadModule(load).then(
      (module) => setState({ module }),
      (failure: RequestFailure) => setState({ failure }),
    );
  }, []);
  return state;
}
