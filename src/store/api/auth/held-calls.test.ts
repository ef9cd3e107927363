// Tests the calls that the guard holds because their token's login has not been applied yet.
import { describe, expect, test, vi } from "vitest";
import { Status } from "../../../base/status.ts";
import { AuthGuard } from "./auth-guard.ts";
import { AuthWorld, callWith } from "./testing/auth-world.ts";

describe.each(["unary", "streaming"])("a held %s call that needs the root role", (kind) => {
  async function hold() {
    const world = new AuthWorld();
    const guard = new AuthGuard(world.callers);
    const events: unknown[] = [];
    const end = (code: number) => events.push(code);
    const serve = vi.fn().mockImplementation(() => void events.push("served"));
    const call = { ...callWith(world.nextToken), fail: end, end, pause() {}, resume() {} };
    let cancel = (): unknown => Object.assign(call, { cancelled: true });
    if (kind === "unary") {
      const method = { path: "/etcdserverpb.Maintenance/Defragment" };
      Object.assign(call, { method });
      guard.wrapUnary(method as never, serve)(call as never, Buffer.alloc(0), 0, 0);
    } else {
      const method = { path: "/etcdserverpb.Maintenance/Snapshot" };
      const stream = guard.wrapStream(method as never, serve)(call as never);
      cancel = () => stream.onCancel();
    }
    await world.clock.pass(100);
    expect(events).toEqual([]);
    return { world, events, cancel };
  }

  test.each([
    ["root", "served"],
    ["ada", Status.PERMISSION_DENIED],
    [undefined, Status.UNAUTHENTICATED],
  ])("is checked once its user turns out to be %s", async (user, outcome) => {
    const { world, events } = await hold();
    if (user === undefined) world.appliedIndex++;
    else world.logIn(user);
    await world.clock.pass(100);
    expect(events).toEqual([outcome]);
  });

  test("is not served after it was cancelled", async () => {
    const { world, events, cancel } = await hold();
    cancel();
    world.logIn("root");
    await world.clock.pass(100);
    expect(events).toEqual([]);
  });
});
