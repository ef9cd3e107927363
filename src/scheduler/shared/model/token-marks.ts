// Whatever a deploy token has supplied runs only as an app's own user.
//
// A field of the specification cannot guarantee that, because rollbacks and deploys combine the
// values of several generations. The guarantee rests on one key for each app instead, its mark:
//
// - Transfer writes the mark before a token's first specification or secret (mark-apps.ts).
// - No change of a worker touches the mark, and no token can write or delete it.
// - A process gets its variables only if it is isolated, or if its generation and its imported
//   secrets are older than the mark (require-isolation.ts).
//
// The planner also gives the orders of a marked app `isolated`. That sends them to agents that will
// accept them, and protects the agents of earlier releases, which do not know the mark.

import { tokenKeys } from "./keys.ts";
import { appOf } from "./names.ts";

/** Returns the key of the mark of the worker's app. */
export function markKeyOf(worker: string): string {
  return tokenKeys.marks + appOf(worker);
}

/** Names the cause and the remedies for a worker that its app's mark keeps from an agent. */
export function describeMark(worker: string): string {
  return `a deploy token has changed ${appOf(worker)}, so it runs only isolated. Start the agent with --isolate-apps. Alternatively, revoke the token, replace the app's code, settings, secrets and kept files with your own, and then run \`portal del ${markKeyOf(worker)}\``;
}
