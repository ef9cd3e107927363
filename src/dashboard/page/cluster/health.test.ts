import { expect, test } from "vitest";
import type { ClusterView } from "../../api.ts";
import { clusterHealth } from "./health.ts";

function healthWith(...errors: string[]) {
  const members = [{ name: "m1", isLeader: true, status: { errors } }];
  return clusterHealth({ members, alarms: [] } as unknown as ClusterView);
}

test("a member with a hung disk makes the cluster degraded", () => {
  expect(healthWith()).toMatchObject({ label: "Healthy", problems: [] });
  expect(healthWith("the disk is hung: a write has been waiting for 3s")).toMatchObject({
    label: "Degraded",
    problems: [expect.stringMatching(/^On m1, the disk is hung: a write/)],
  });
});

test.each([
  [false, "Repairing"],
  [true, "Damaged"],
])("a member under repair is not called unreachable (blocked: %s)", (isBlocked, label) => {
  const damages = [{ kind: "database", finding: "bad block", activity: "fetching", isBlocked }];
  const members = [
    { name: "m1", isLeader: true, status: { errors: [] } },
    { name: "m2", problem: "timed out", repair: { isServing: false, damages } },
  ];
  expect(clusterHealth({ members, alarms: [] } as unknown as ClusterView)).toMatchObject({
    label,
    problems: ["On m2, the database is damaged; fetching. Finding: bad block."],
  });
});

test("a member that waits after a move is not called damaged", () => {
  const damages = [{ kind: "log", cause: "move", finding: "a copy", isBlocked: true }];
  const members = [{ name: "m1", isLeader: true, status: { errors: [] }, repair: { damages } }];
  expect(clusterHealth({ members, alarms: [] } as unknown as ClusterView).label).toBe("Waiting");
});

test("a member that is out of service makes the cluster degraded", () => {
  expect(healthWith("the member is out of service because its disk is full")).toMatchObject({
    label: "Degraded",
    problems: [expect.stringMatching(/^On m1, the member is out of service because its disk/)],
  });
});

function healthOf(...others: object[]) {
  const members = [{ name: "m1", isLeader: true, status: { errors: [] } }, ...others];
  return clusterHealth({ members, alarms: [] } as unknown as ClusterView);
}

test("a member that refuses the session is not called unreachable", () => {
  expect(healthOf({ name: "m2", problem: "invalid token", refusesSession: true })).toMatchObject({
    label: "Not fully checked",
    problems: [expect.stringMatching(/^m2 is running.*sign in again/)],
  });
});

test("warns of the next failure only while a quorum responds", () => {
  const [up, down] = [{ status: { errors: [] } }, { name: "m", problem: "timed out" }];
  expect(healthOf(up, down).problems.at(-1)).toMatch(/^If one more member fails/);
  expect(healthOf(down, down).problems.at(-1)).toBe(
    "The dashboard reaches 1 of 3 voters, and the cluster needs 2 to accept writes.",
  );
});

test("refers clients to the other members only while a quorum responds", () => {
  const errors = ["the member is out of service because it is cut off from the other members"];
  const [sick, down] = [
    { name: "m2", status: { errors } },
    { name: "m", problem: "timed out" },
  ];
  expect(healthOf(sick, { status: { errors: [] } }).problems.join()).toContain("Clients can use");
  expect(healthOf(sick, down, down).problems.join()).not.toContain("Clients can use");
});
