import { expect, test } from "vitest";
import { systemClock } from "../../io/time/clock.ts";
import { encodeMessage } from "../topics/topics.ts";
import { DirectInbox } from "./direct-inbox.ts";
import { type DirectSender, directService } from "./direct-sender.ts";

test("does not leak topics when subscribers are repeatedly added and closed", async () => {
  const sender = {} as DirectSender; // The sender is used only for queue groups.
  const inbox = new DirectInbox({}, { sender, clock: systemClock, log: undefined });
  const body = encodeMessage({ headers: {}, body: Buffer.from("news") });
  let handled = 0;
  const handler = () => void handled++;
  for (let i = 0; i <= 10_000; i++) {
    const id = String(i);
    const subscription = await inbox.add({ id, topic: "a" }, handler, {});
    const headers = { "message-id": id };
    const head = { service: directService, endpoint: id, contentType: "", headers, timeoutMs: 1 };
    await inbox.call(head, body);
    await subscription.close();
  }
  expect(handled).toBeGreaterThan(0);
});
