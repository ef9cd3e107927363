// Carries a console's encrypted stream through the store, if the agent's port is unreachable.

import { Duplex } from "node:stream";
import type { Relay } from "../model/console.ts";
import { prefixes } from "../model/keys.ts";
import type { Store } from "../store/store.ts";

/**
 * Returns one end of a stream through the store. Each chunk overwrites the sender's key, and the
 * receiver's watch delivers every version. Revoking the lease ends both directions. A chunk that is
 * lost or repeated makes TLS fail, and the channel's window bounds the unread chunks.
 */
export function relayThroughStore(
  store: Store,
  { lease, revision }: Relay,
  side: "agent" | "client",
): Duplex {
  const keyOf = (sender: string) => `${prefixes.logChunks}${lease}/${sender}`;
  const stop = new AbortController();
  const stream = new Duplex({
    read() {},
    write(value, _, done) {
      const change = { put: keyOf(side), value, lease: BigInt(`0x${lease}`) };
      store.commit([], [change]).then(() => done(), done);
    },
  });
  const receive = async () => {
    const key = keyOf(side === "agent" ? "client" : "agent");
    for await (const changes of store.watch(key, revision, stop.signal))
      for (const { type, entry } of changes) stream.push(type === "put" ? entry.value : null);
  };
  receive().catch((error) => stream.destroy(error));
  return stream.on("error", () => {}).once("close", () => stop.abort());
}
