// Tests the fault injection of the memory transport.

import { expect, test, vi } from "vitest";
import { bytesOf, EchoService, errorOf, headOf } from "../../../test/contracts/echo-service.ts";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { MemoryTransport } from "./memory-transport.ts";

test("can cut and heal an address and drop its connections", async () => {
  const transport = new MemoryTransport();
  const service = new EchoService();
  const listener = await transport.listen("node:0", service);
  expect(listener.address).toBe("node:1");
  const connection = transport.dial(listener.address);
  const call = (endpoint = "echo") => errorOf(connection.call(headOf(endpoint), bytesOf("")));
  expect(await call()).toBeUndefined();

  const lost = call("hang");
  await vi.waitFor(() => expect(service.heads).toHaveLength(2), patience);
  transport.loseConnections(listener.address);
  const error = await lost;
  expect(error).toMatchObject({ code: Status.UNAVAILABLE });
  expect(transport.wasNotExecuted(error)).toBe(false);
  expect(await call()).toBeUndefined();

  transport.cut(listener.address);
  await vi.waitFor(async () => {
    expect(transport.wasNotExecuted(await call())).toBe(true);
  }, patience);
  transport.heal(listener.address);
  expect(await call()).toBeUndefined();
  await connection.close();
  await listener.close();
});

test("rejects a second listener on the same address", async () => {
  const transport = new MemoryTransport();
  const listener = await transport.listen("node:5", new EchoService());
  await expect(transport.listen("node:5", new EchoService())).rejects.toThrow("already in use");
  await listener.close();
  await (await transport.listen("node:5", new EchoService())).close();
});
