// Makes a backend report a stalled disk, for tests of the background work that must wait.

import type { Backend } from "../backend.ts";

/** Returns a function that ends the stall. */
export function stallBackend(backend: Backend): () => void {
  let resume = (): void => {};
  const stall = new Promise<void>((resolve) => {
    resume = resolve;
  });
  backend.whenResponsive = () => stall;
  return () => {
    delete backend.whenResponsive;
    resume();
  };
}
