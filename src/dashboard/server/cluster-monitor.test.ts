import { expect, onTestFinished, test, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { type Client, PortalError } from "../../client/index.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { ClusterMonitor } from "./cluster-monitor.ts";

/** Monitors one member that is paused half of the time. `onPoll` can delay or fail its polled status. */
function monitorOf(onPoll: (token: string, clock: ManualClock) => unknown) {
  const clock = new ManualClock();
  const spies = [
    vi.spyOn(systemClock, "now").mockImplementation(() => clock.now()),
    vi.spyOn(systemClock, "setTimer").mockImplementation((ms, call) => clock.setTimer(ms, call)),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  const header = { clusterId: 1n, revision: 1 };
  const status = { header, leader: 1n, raftTerm: 2, errors: [] };
  const endpoints = ["http://127.0.0.1:1"];
  const poll = async ({ token }: { token: string }) => {
    await onPoll(token, clock);
    return status;
  };
  const client = {
    endpoints,
    cluster: { memberList: async () => ({ header, members: [{ id: 1n, name: "m1" }] }) },
    maintenance: { status: async () => status },
    at: () => ({ endpoints, maintenance: { status: poll } }),
  } as unknown as Client;
  const fetchText = async () => `portal_pause_seconds_total{cause="gc"} ${clock.now() / 2000}`;
  return { clock, monitor: new ClusterMonitor({ client, fetchText }) };
}

test("a viewer who has just signed in does not see the failures of the previous token", async () => {
  let validToken = "";
  const { clock, monitor } = monitorOf((token) => {
    if (token !== validToken) throw new PortalError(Status.UNAUTHENTICATED, "invalid token");
  });
  await monitor.view("", 0);
  validToken = "new";
  await clock.pass(400);
  const { members } = await monitor.view("new", 0);
  expect(members).toMatchObject([{ isLeader: true, status: { term: 2 } }]);
  expect(clock.timers).toBe(1);
});

test("knows the leader from the viewer's own call if the poll times out", async () => {
  const { monitor } = monitorOf(() => Promise.reject(new Error("timed out")));
  const { members } = await monitor.view("", 0);
  expect(members).toMatchObject([{ isLeader: true, problem: "timed out" }]);
});

test("a slow status call does not distort the rates", async () => {
  let polls = 0;
  const { clock, monitor } = monitorOf((_, clock) => polls++ === 0 && delay(clock, 900));
  void monitor.view("", 0);
  for (let step = 0; step < 20; step++) await clock.pass(100);
  const { ticks } = await monitor.view("", 0);
  expect(Object.values(ticks[1]!.members)).toMatchObject([{ "paused gc": 0.5 }]);
});

test("two viewers add no samples, even if a member refuses one of their tokens", async () => {
  const { monitor } = monitorOf((token) => {
    if (token !== "new") throw new PortalError(Status.UNAUTHENTICATED, "invalid token");
  });
  expect((await monitor.view("old", 0)).members).toMatchObject([{ refusesSession: true }]);
  const { members, ticks } = await monitor.view("new", 0);
  expect(members).toMatchObject([{ status: { term: 2 } }]);
  expect(ticks).toHaveLength(1);
});
