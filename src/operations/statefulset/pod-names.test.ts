import { describe, expect, it } from "vitest";
import { ordinalOf, ordinalsOf, podNamesOf } from "./pod-names.ts";

describe("podNamesOf", () => {
  it("changes only the first label of the peer URL", () => {
    const names = podNamesOf("a-1-2", ["https://a-1-2.a-1-2.svc:2380"]);
    expect([names.statefulSet, names.own, names.nameOf(0)]).toEqual(["a-1", 2, "a-1-0"]);
    expect(names.peerUrlOf(0)).toBe("https://a-1-0.a-1-2.svc:2380");
    expect(ordinalOf(names, ["https://a-1-4.a-1-2.svc:2380"])).toBe(4);
    expect(ordinalOf(names, ["https://a-1-4.other.svc:2380"])).toBeUndefined();
  });

  it.each([
    ["default", ["http://default:2380"], "is not the name of a StatefulSet's pod"],
    ["db-01", ["http://db-01.db:2380"], "is not the name of a StatefulSet's pod"],
    ["db-9", ["http://db-9.db:2380"], "at most 9 pods"],
    ["db-1", ["http://db-10.db:2380"], "starts with db-1"],
    ["db-1", ["http://127.0.0.1:2380"], "starts with db-1"],
    ["db-1", ["http://db-1.a:2380", "http://db-1.b:2380"], "must be one URL"],
  ])("refuses %s at %j", (name, urls, message) => {
    expect(() => podNamesOf(name, urls)).toThrow(message);
  });

  it("bounds the ordinals of a huge StatefulSet", () => {
    expect(ordinalsOf(2 ** 31)).toHaveLength(9);
  });
});
