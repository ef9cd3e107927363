import type { ConnectionOptions } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { TestAuthority } from "../../store/config/testing/test-authority.ts";
import { systemNetwork } from "./network.ts";
import { socketAddress } from "./tls-accept.ts";

test("both ends trust certificates signed by an intermediate CA, but only while it is valid", async () => {
  const root = await TestAuthority.create("root");
  const [ours, theirs] = [
    await root.createIntermediate("ours"),
    await root.createIntermediate("theirs"),
  ];
  const expired = await root.createIntermediate("expired", -1);
  const own = await ours.issue("server");
  const ca = (ours.cert + expired.cert).replaceAll("\n", "\n\n");
  const listener = await systemNetwork.listen(
    { tls: { ...own, ca, requestCert: true } },
    (connection) => {
      connection.write(Buffer.from("welcome"));
      connection.end();
    },
  );
  onTestFinished(() => listener.close());
  const isWelcome = async (tls: ConnectionOptions) => {
    const connection = await systemNetwork.connect({ port: listener.port, tls: { ca, ...tls } });
    return new Promise((resolve) => {
      const [onData, onClose] = [() => resolve(true), () => resolve(false)];
      connection.handler = { onData, onClose, onEnd() {}, onWritable() {} };
    });
  };
  const stranger = await theirs.issue("client");
  expect(await isWelcome(own)).toBe(true);
  expect(await isWelcome({ ...stranger, cert: stranger.cert + theirs.cert })).toBe(false);
  expect(await isWelcome(await expired.issue("client"))).toBe(false);
  await expect(isWelcome({ ...own, ca: theirs.cert })).rejects.toThrow(/issuer|verify/);

  listener.setSecureContext({ ...own, ca: theirs.cert });
  expect(await isWelcome(stranger)).toBe(true);
  expect(await isWelcome(own)).toBe(false);
});

test("an IPv4-mapped address is formatted as plain IPv4", () => {
  expect(socketAddress("::ffff:10.0.0.2", 1)).toBe("10.0.0.2:1");
  expect(socketAddress("::ffff:1", 1)).toBe("[::ffff:1]:1");
});
