import { expect, test } from "vitest";
import { repetitionOf } from "./repeated-calls.ts";

const go = ["user-agent", "grpc-go/1.71.1", "client-api-version", "3.6"];

test.each([
  [go, "unary", "counted"],
  [go, "bidi", "always"],
  [go, "server-stream", "never"],
  [["user-agent", "grpc-go/1.71.1"], "unary", "never"],
  [["user-agent", "tonic/0.12", "client-api-version", "3.6"], "unary", "never"],
  [["user-agent", "portal-client"], "unary", "always"],
  [["user-agent", "portal-shop grpc-python/1.70"], "unary", "never"],
  [["user-agent", "grpc-portal/0.1"], "unary", "never"],
  [["user-agent", "portal-client", "portal-repeats", "false"], "bidi", "never"],
  [["portal-repeats", "true"], "unary", "always"],
  [["token", "portal-repeats", "true", "x"], "unary", "never"],
  [undefined, "unary", "never"],
] as const)("the headers %j of a %s call mean %s", (headers, kind, expected) => {
  expect(repetitionOf({ headers, method: { kind } })).toBe(expected);
});
