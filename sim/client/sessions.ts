// Opens the session adapter without express-session, and uses the promises that its methods return.

import type { createSessionStore } from "../../src/adapters/express-session.ts";
import type { KeyspaceClient } from "../../src/client/index.ts";

export interface Session {
  data: string;
}

export interface Sessions {
  get(id: string): Promise<Session | null>;
  set(id: string, session: Session): Promise<void>;
  touch(id: string, session: Session): Promise<void>;
  destroy(id: string): Promise<void>;
  clear(): Promise<void>;
  all(): Promise<(Session & { id: string })[]>;
  length(): Promise<number>;
}

class Store {
  createSession(_request: never, session: Session): object {
    return { ...session };
  }
}

export function openSessions(create: typeof createSessionStore, client: KeyspaceClient): Sessions {
  return create({ Store }, client) as unknown as Sessions;
}
