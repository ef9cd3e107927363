import { once } from "node:events";
import http2 from "node:http2";
import { expect, onTestFinished, test } from "vitest";
import { listen } from "../../http2/listener.ts";
import { HealthService } from "./health.ts";
import { GrpcServer } from "./server.ts";

test.each(["Check", "Watch"])(
  "charges a complete %s message to the partial message budget until the client half-closes",
  async (method) => {
    const server = new GrpcServer({ partialMessageBytesMax: 15_000 });
    new HealthService().register(server);
    const listener = await listen({ onGrpcStream: server.onStream });
    const session = http2.connect(`http://${listener.address}`);
    onTestFinished(() => {
      session.destroy();
      return listener.close(0);
    });
    // A 10,000-byte message that repeats an unknown field.
    const message = Buffer.concat([Buffer.of(0, 0, 0, 0x27, 0x10), Buffer.alloc(10_000, 0x78)]);
    const begin = async () => {
      const stream = session.request({
        ":method": "POST",
        ":path": `/grpc.health.v1.Health/${method}`,
        "content-type": "application/grpc",
      });
      const refusal = once(stream.resume(), "response").then(([headers]) => headers["grpc-status"]);
      await new Promise((resolve) => stream.write(message, resolve));
      return { stream, refusal };
    };
    const first = await begin();
    expect(await (await begin()).refusal).toBe("8");
    await once(first.stream.destroy(), "close");
    for (let i = 0; i < 3; i++) {
      const { stream, refusal } = await begin();
      stream.end();
      expect(await refusal).toBeUndefined();
    }
  },
);
