import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../test/support/free-ports.mjs";
import { Status } from "../base/status.ts";
import { PortalError } from "../client/errors.ts";
import type { GlobalOptions } from "./commands/global-options.ts";
import { explainFailure } from "./explain-failure.ts";

test("an error that names a dead endpoint does not hide the one that is running", async () => {
  const server = createServer((socket) => socket.destroy());
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const running = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const dead = `127.0.0.1:${(await freePorts(1))[0]}`;
  const error = new PortalError(Status.UNAVAILABLE, `cannot connect to ${dead}`);
  const explained = await explainFailure(error, {} as GlobalOptions, [running, dead], undefined);
  expect(explained).toMatchObject({ hint: expect.stringContaining(`${running} can be reached`) });
});
