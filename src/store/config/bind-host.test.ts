import { expect, test } from "vitest";
import type { HostPort } from "../../base/text/address.ts";
import { bindHost } from "./bind-host.ts";
import { type ListenUrl, parseListenUrl } from "./listen-url.ts";

test.each([
  { host: "0.0.0.0", bound: "::" },
  { host: "", bound: "::" },
  { host: "localhost", bound: "127.0.0.1" },
  { host: "0.0.0.0", beside: "[::1]:2379", bound: "0.0.0.0" },
  { host: "0.0.0.0", beside: "[::1]:2479", bound: "::" },
  { host: "0.0.0.0", code: "EAFNOSUPPORT", bound: "0.0.0.0" },
  { host: "0.0.0.0", code: "EADDRINUSE", bound: "0.0.0.0" },
  { host: "::", code: "EAFNOSUPPORT", bound: "0.0.0.0" },
  { host: "::", code: "EADDRINUSE", bound: "nothing" },
  { host: "::1", code: "EAFNOSUPPORT", bound: "nothing" },
])("chooses the address to bind for %j", async ({ host, beside, code, bound }) => {
  const open = async (address: HostPort) => {
    if (code && address.host.includes(":")) throw Object.assign(new Error(code), { code });
    return address.host;
  };
  const others = beside ? [parseListenUrl(`http://${beside}`) as ListenUrl] : [];
  expect(await bindHost({ host, port: 2379 }, open, others).catch(() => "nothing")).toBe(bound);
});
