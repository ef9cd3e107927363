import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Status } from "../../../base/status.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { LocalCallListener, LocalStream } from "../../../rpc/grpc/local-connection.ts";
import { LocalChannel } from "./local-channel.ts";

/** Returns a channel whose member answers only on request, and logs the calls that it receives. */
function createChannel() {
  const log: string[] = [];
  const listeners = new Map<string, LocalCallListener>();
  const channel = new LocalChannel(
    { userAgent: "test", maxReceiveMessageBytes: 1024, maxCalls: 100 },
    {
      clock: { ...systemClock, now: () => 0 },
      connection: {
        maxStreams: 100,
        open(headers, listener) {
          const path = headers[headers.indexOf(":path") + 1] as string;
          log.push(path);
          listeners.set(path, listener);
          return { cancel() {} } as unknown as LocalStream;
        },
        close() {},
      },
    },
  );
  onTestFinished(() => channel.close());
  return {
    log,
    call: (path: string) =>
      channel.start({ path, kind: "unary" } as never, {}, { onEnd() {} } as never),
    answer: (path: string) => listeners.get(path)?.onEnd(Status.OK, ""),
  };
}

test("a write's events precede the next call if the write is answered within its slice", async () => {
  const { log, call, answer } = createChannel();
  call("watch");
  call("put");
  await Promise.resolve();
  setImmediate(() => log.push("event"));
  answer("put");
  call("get");
  await nextTurn();
  expect(log).toEqual(["watch", "put", "event", "get"]);
});

test("an answer in every turn does not keep a queued call waiting", async () => {
  const { log, call, answer } = createChannel();
  const puts = Array.from({ length: 10 }, (_, index) => `put ${index}`);
  for (const put of puts) call(put);
  await Promise.resolve();
  const answerNext = () => {
    if (puts.length > 1) setImmediate(answerNext);
    answer(puts.pop() as string);
  };
  answerNext();
  call("get");
  await nextTurn();
  expect(log).toContain("get");
});
