import { expect, test } from "vitest";
import type { LocalCallListener } from "../../../rpc/grpc/local-connection.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from "../../../wire/generated/rpc.ts";
import type { LocalCall } from "../../api/gateway/local-call.ts";
import { NativeKeepAlive } from "./native-keep-alive.ts";

test("a response that overtakes another lease's reaches its own call", () => {
  let listener: LocalCallListener | undefined;
  const keepAlive = new NativeKeepAlive((_, given) => {
    listener = given;
    return { write() {} } as unknown as LocalCall;
  });
  const answered: number[] = [];
  for (const [at, ID] of [1n, -2n, 1n].entries()) {
    const source = Buffer.from(LeaseKeepAliveRequest.encode({ ID }).finish());
    const call = { source, start: 0, end: source.length, reply: () => answered.push(at) };
    keepAlive.renew(call as unknown as NativeCall);
  }
  for (const ID of [-2n, 1n, 1n]) {
    const response = LeaseKeepAliveResponse.encode({ header: undefined, ID, TTL: 5 }).finish();
    listener?.onMessage(Buffer.from(response), 0, response.length);
  }
  expect(answered).toEqual([1, 0, 2]);
});
