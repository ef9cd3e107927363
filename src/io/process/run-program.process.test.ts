import { once } from "node:events";
import { existsSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { type ProgramResult, runProgram } from "./run-program.ts";

test.skipIf(!existsSync("/proc/self/io"))(
  "only an idle program is killed, even if it ignores SIGINT",
  async () => {
    const server = createServer();
    await once(server.listen(0, "127.0.0.1"), "listening");
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    onTestFinished(() => void [vi.useRealTimers(), server.close()]);
    const echo = `process.on("SIGINT", () => {});
    const socket = net.connect(${(server.address() as AddressInfo).port}, "127.0.0.1");
    socket.write(Buffer.alloc(1e6), () => socket.pipe(socket));`;
    let result: ProgramResult | undefined;
    const ended = runProgram([process.execPath, "-e", echo], { idleMs: 60_000 }).then((it) => {
      result = it;
    });
    const [socket] = (await once(server, "connection")) as [Socket];
    let receivedBytes = 0;
    socket.on("error", () => {}).on("data", ({ length }) => (receivedBytes += length));
    await expect.poll(() => receivedBytes).toBe(1e6);
    vi.advanceTimersByTime(60_000);
    for (let round = 0; round < 100 && !result; round++) {
      socket.write("?");
      await Promise.race([once(socket, "data"), ended]);
    }
    expect(result).toBeUndefined();
    await expect.poll(() => vi.advanceTimersByTime(60_000) && result?.errors).toBe("it timed out");
  },
);
