import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { OperationError } from "../../base/operation-error.ts";
import { Status } from "../../base/status.ts";
import { PortalError } from "../../client/errors.ts";
import { causeTrailer, RpcError } from "../../rpc/grpc/rpc-error.ts";
import { explainFailure } from "./explain-failure.ts";
import type { GlobalOptions } from "./global-options.ts";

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

test("a full quota is explained by its cause, and not shown as a crash", async () => {
  const metadata = { [causeTrailer]: "live data fills the quota" };
  const cause = new RpcError(Status.RESOURCE_EXHAUSTED, "no space", metadata);
  const message = "no space: live data fills the quota";
  const error = new PortalError(cause.code, message, { reason: "noSpace", cause });
  const explained = await explainFailure(error, {} as GlobalOptions, [], undefined);
  expect(explained).toEqual(new OperationError(message));
});
