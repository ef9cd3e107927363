// Identifies the server that takes a backup or receives a restore.

import type { ServerFiles } from "./server-files.ts";

/** This machine, with the name and identity of its agent. */
export interface Server {
  readonly agent: string;
  readonly identity: string;
  /** The id of the store's cluster. */
  readonly cluster: string;
  readonly files: ServerFiles;
}
