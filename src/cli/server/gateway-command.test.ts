import { expect, onTestFinished, test, vi } from "vitest";
import { systemHostNames } from "../../io/dns/host-names.ts";
import { runGateway } from "./gateway-command.ts";
import type { ServerIo } from "./server-command.ts";

test("the forwarding loop check skips a host whose DNS lookup times out", async () => {
  const lookUp = vi.spyOn(systemHostNames, "addressesOf").mockImplementation(async (name) => {
    if (name !== "dead.test") return ["127.0.0.1"];
    throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${name}`), { code: "EAI_AGAIN" });
  });
  onTestFinished(() => lookUp.mockRestore());
  let output = "";
  const stream = {
    write(text: string) {
      output += text;
    },
  };
  const io = { stdout: stream, stderr: stream, environment: {}, onSignal() {} };
  const argv = ["start", "--listen-addr=127.0.0.1:0", "--endpoints=dead.test:0,self.test:0"];
  expect(await runGateway(argv, io as unknown as ServerIo)).toEqual({ exitCode: 1 });
  expect(output).toContain("(self.test:0) should not resolve to the gateway listen addr");
});
