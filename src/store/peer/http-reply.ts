// Reads and classifies short HTTP replies from peers, with limits on their size and idle time.

import type { IncomingMessage } from "node:http";
import type { Clock } from "../../io/time/clock.ts";
import { IdleTimer } from "./idle-timer.ts";

const maxReplyBytes = 64 << 10;
const replyIdleMs = 5000;

/**
 * Reads the body as text. If the reply fails, stalls or exceeds the limit, it resolves to the text
 * so far. Never rejects.
 */
export function readReply(clock: Clock, response: IncomingMessage): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    const timer = new IdleTimer(clock, replyIdleMs, () => response.destroy());
    response.setEncoding("utf8");
    response.on("data", (part: string) => {
      timer.touch();
      text += part;
      if (text.length > maxReplyBytes) response.destroy();
    });
    response.on("error", () => undefined); // A "close" event follows.
    response.once("close", () => {
      timer.cancel();
      resolve(text);
    });
  });
}

/**
 * Returns whether a reply says that this member was removed from the cluster: 410 for a stream, or
 * 403 for a message.
 */
export function isRemovalNotice(status: number, text: string): boolean {
  if (status === 410) return true;
  // etcd also returns 403 for a message addressed to another member, which only means that a peer
  // URL is stale. The two cases differ only in their text.
  return status === 403 && !text.includes("mismatch member");
}
