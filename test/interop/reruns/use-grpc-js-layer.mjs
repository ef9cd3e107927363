// A setup file that replaces @grpc/grpc-js with portal-kv/grpc-js, and checks that the replacement
// carried the calls. Only grpc-js uses Node's http2 module.
import http2 from "node:http2";
import { createRequire } from "node:module";
import { afterAll, expect, vi } from "vitest";

createRequire(import.meta.url)("portal-kv/grpc-js/register");

const connect = vi.spyOn(http2, "connect");
afterAll(() => expect(connect).not.toHaveBeenCalled());
