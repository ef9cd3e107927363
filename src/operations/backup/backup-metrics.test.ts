import { type ListenOptions, Server } from "node:net";
import { expect, test, vi } from "vitest";
import { serveMetrics } from "./backup-metrics.ts";

test("the address 0.0.0.0 includes IPv6", async () => {
  const listen: (this: Server, options: ListenOptions) => Server = Server.prototype.listen;
  // The test's server listens on loopback, whichever address it is given.
  using spy = vi.spyOn(Server.prototype, "listen").mockImplementation(function (this: Server) {
    return listen.call(this, { host: "127.0.0.1", port: 0 });
  });
  using _server = await serveMetrics({ host: "0.0.0.0", port: 2382 }, async () => "");
  expect(spy).toHaveBeenCalledExactlyOnceWith({ host: "::", port: 2382 });
});
