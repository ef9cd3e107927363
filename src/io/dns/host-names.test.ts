import dns from "node:dns";
import { isIP } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { systemNetwork } from "../net/network.ts";
import { systemCalls } from "./system-lookup.ts";

test("listening on a name and connecting to it work while getaddrinfo is blocked", async () => {
  let unblock = (_: Error) => {};
  const blocked = new Promise<never>((_, reject) => {
    unblock = reject;
  });
  blocked.catch(() => {});
  const { lookup } = dns;
  const spies = [
    vi.spyOn(dns.promises, "lookup").mockReturnValue(blocked),
    vi.spyOn(dns, "lookup").mockImplementation((...all) => {
      if (isIP(all[0]) !== 0) lookup(...all);
    }),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    unblock(new Error("the test has finished"));
  });
  const listener = await systemNetwork.listen({ host: "localhost" }, (accepted) =>
    accepted.destroy(),
  );
  onTestFinished(() => listener.close());
  const connection = await systemNetwork.connect({ host: "localhost", port: listener.port });
  expect(connection.remoteAddress).toBe(listener.address);
  connection.destroy();
});

const inChild = systemCalls.inChildProcess();

test.runIf(inChild)("getent returns each address once", async () => {
  expect(await inChild?.("127.1", new AbortController().signal)).toEqual(["127.0.0.1"]);
});
