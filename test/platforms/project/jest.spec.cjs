// Runs a member under Jest's module loader and fake timers.
const useMember = require("./fixture.cjs");

afterEach(() => {
  jest.useRealTimers();
  jest.resetModules();
});

test("fake timers are installed while the member runs", () =>
  useMember(require("portal-kv"), () => jest.useFakeTimers()));

test.each([false, true])("fake timers are installed before the import (legacy: %s)", (legacy) => {
  jest.useFakeTimers({ legacyFakeTimers: legacy });
  return useMember(require("portal-kv"));
});

test("a member restarts from the directory of a crashed one", async () => {
  const { Portal } = require("portal-kv");
  const portal = await Portal.start({ dataDir: "crashed/data" });
  expect((await portal.client.get("late/0")).text).toBe("x");
  await portal.close();
});
