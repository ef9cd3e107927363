import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { GrpcServer } from "../../rpc/grpc/server/server.ts";
import { outOfService } from "../../wire/errors.ts";
import { isRepeated } from "../../wire/repeated-calls.ts";
import { Upstream } from "./upstream.ts";

test("a member may refuse every attempt but the last, and sees the released user agent", async () => {
  const path = "/etcdserverpb.KV/Put";
  const userAgents: unknown[] = [];
  const member = new GrpcServer();
  member.addRawUnary(path, (call) => {
    userAgents.push(call.headers[call.headers.indexOf("user-agent") + 1]);
    if (isRepeated(call)) call.fail(outOfService.code, outOfService.message);
    else call.reply(Buffer.from("done"), 0, 4);
  });
  const { address } = await member.listen({ host: "127.0.0.1", port: 0 });
  onTestFinished(() => member.shutdown(0));
  const clock = new ManualClock();
  const options = { endpoints: [address], channel: {}, syncIntervalMs: 0 };
  const upstream = new Upstream(options, { clock, log: silentLogger });
  onTestFinished(() => upstream.close());

  const reply = upstream.unary(path, new Uint8Array()).then(String);
  await expect.poll(() => Promise.race([reply, clock.pass(2000)])).toBe("done");
  expect(userAgents).toEqual(Array(10).fill("grpc-portal/0.1"));
});
