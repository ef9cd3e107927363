// Tests which connections count as one caller.

import { expect, test } from "vitest";
import { callerOf } from "./caller.ts";

test("a caller is the user, or else the certificate's name, on one host", () => {
  const peer = { address: "[::1]:5", certificate: { subject: { CN: "app" } } };
  expect(callerOf(peer, "ann")).toMatchObject({ name: "ann", host: "[::1]" });
  expect(callerOf(peer, undefined)).toMatchObject({ name: "app", host: "[::1]" });
  expect(callerOf({ address: "10.0.0.1:5" }, undefined)).toMatchObject({
    name: "",
    host: "10.0.0.1",
  });
});

test("callers differ by user, certificate, host and library, but not by port", () => {
  const peer = { address: "10.0.0.1:1" };
  const callers = [
    callerOf(peer, "ann", "curl"),
    callerOf(peer, "bob", "curl"),
    callerOf(peer, "ann", "grpc-go"),
    callerOf({ address: "10.0.0.2:1" }, "ann", "curl"),
    callerOf({ ...peer, certificate: { subject: { CN: "ann" } } }, undefined, "curl"),
  ];
  expect(new Set(callers.map(({ id }) => id)).size).toBe(callers.length);
  expect(callerOf({ address: "10.0.0.1:2" }, "ann", "curl")).toEqual(callers[0]);
});
