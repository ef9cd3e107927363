import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer } from "node:tls";
import { describe, expect, it, onTestFinished } from "vitest";
import { makeCertificate } from "../../store/peer/testing/certificates.ts";
import type { Untyped } from "./definitions.ts";
import type { CallCredentials, experimental } from "./exports.ts";
import {
  callUnary,
  dial,
  echo,
  type Handlers,
  libraries,
  metadataOf,
  start,
} from "./testing/libraries.ts";

async function identityOf(name: string) {
  const { cert, key } = await makeCertificate(name);
  return { certificate: Buffer.from(cert), privateKey: Buffer.from(key) };
}

const [ann, bob] = await Promise.all([identityOf("ann"), identityOf("bob")]);
/** Options for a client that expects the server `name`, and shares no connection. */
const expecting = (name: string) => ({
  "grpc.ssl_target_name_override": name,
  "grpc.use_local_subchannel_pool": 1,
});
const returnsName: Handlers = {
  one: (call, callback) =>
    callback(null, call.getAuthContext().sslPeerCertificate?.subject.CN ?? "anonymous"),
};

/** A provider that trusts ann, and whose identity a test can replace. */
function manualProvider() {
  const listeners = new Set<experimental.IdentityCertificateUpdateListener>();
  return {
    listeners,
    publish(update: experimental.IdentityCertificateUpdate | null) {
      for (const listener of listeners) listener(update);
    },
    addCaCertificateListener: (listener: experimental.CaCertificateUpdateListener) =>
      listener({ caCertificate: ann.certificate }),
    removeCaCertificateListener() {},
    addIdentityCertificateListener: (listener: Untyped) => void listeners.add(listener),
    removeIdentityCertificateListener: (listener: Untyped) => void listeners.delete(listener),
  };
}

describe.each(libraries)("%s", (_, grpc) => {
  const { createSsl, createInsecure, createFromMetadataGenerator } = grpc.credentials;
  const token = (name: string) =>
    createFromMetadataGenerator((_, done) => done(null, metadataOf(grpc, { token: name })));
  const returnsToken: Handlers = {
    one: (call, callback) => callback(null, call.metadata.get("token")),
  };

  it("calls through a TLS terminator that does not negotiate ALPN", async () => {
    const { port } = await start(grpc, echo);
    const terminator = createServer({ cert: ann.certificate, key: ann.privateKey }, (front) => {
      const back = connect(port, "127.0.0.1");
      for (const socket of [front, back]) socket.on("error", () => {});
      front.pipe(back).pipe(front);
    });
    await once(terminator.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void terminator.close());
    const address = `127.0.0.1:${(terminator.address() as AddressInfo).port}`;
    expect(
      await callUnary(dial(grpc, address, expecting("ann"), createSsl(ann.certificate)), 1),
    ).toBe(1);
  });

  it("uses the handshake and the call credentials of a subclass", async () => {
    class Custom extends grpc.ChannelCredentials {
      isRefused = false;
      _isSecure = () => true;
      _equals = (other: unknown) => other === this;
      _createSecureConnector(target: experimental.GrpcUri, options: object, own?: CallCredentials) {
        const inner = createInsecure()._createSecureConnector(
          target,
          options,
          own?.compose(token("own")) ?? token("own"),
        );
        const handshake = (socket: Socket) =>
          this.isRefused ? Promise.reject(new Error("refused")) : inner.connect(socket);
        return { ...inner, connect: handshake };
      }
    }
    const { address } = await start(grpc, returnsToken);
    const client = dial(grpc, address, {}, new Custom().compose(token("channel")));
    expect(await callUnary(client, 1, { credentials: token("call") })).toEqual([
      "call, channel, own",
    ]);
    const refusing = Object.assign(new Custom(), { isRefused: true });
    expect((await callUnary(dial(grpc, address, {}, refusing), 1)).message).toBe(
      "14 UNAVAILABLE: No connection established. Last error: Error: refused. Resolution note: ",
    );
  });

  it("lets a connector exchange its own bytes before HTTP/2 starts", async () => {
    const { port } = await start(grpc, echo);
    const gate = createTcpServer((front) => {
      front.on("error", () => {}).write("password?");
      front.once("data", (bytes) => {
        const back = connect(port, "127.0.0.1").on("error", () => {});
        back.write(bytes.subarray(1));
        front.pipe(back).pipe(front);
      });
    });
    await once(gate.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void gate.close());
    class Gated extends grpc.ChannelCredentials {
      _isSecure = () => false;
      _equals = () => false;
      _createSecureConnector = (target: experimental.GrpcUri) => ({
        ...createInsecure()._createSecureConnector(target, {}),
        async connect(socket: Socket) {
          await once(socket, "data");
          socket.write("!");
          return { socket, secure: false };
        },
      });
    }
    const address = `127.0.0.1:${(gate.address() as AddressInfo).port}`;
    expect(await callUnary(dial(grpc, address, {}, new Gated()), 1)).toBe(1);
  });

  it("compares credentials", () => {
    const [ssl, first] = [createSsl(), token("a")];
    expect(createInsecure()._equals(createInsecure())).toBe(true);
    expect(ssl._equals(createSsl())).toBe(false);
    expect(ssl.compose(first)._equals(ssl.compose(first))).toBe(true);
    expect(ssl.compose(first)._equals(ssl.compose(token("b")))).toBe(false);
  });

  it("rotates a server's certificate, and reports only verified clients", async () => {
    const provider = manualProvider();
    const credentials = grpc.experimental.createCertificateProviderServerCredentials(
      provider,
      provider,
      false,
    );
    const { address, server } = await start(grpc, returnsName, {}, credentials);
    const call = (name: string, trusted: typeof ann, own?: typeof ann) =>
      callUnary(
        dial(
          grpc,
          address,
          expecting(name),
          createSsl(trusted.certificate, own?.privateKey, own?.certificate),
        ),
        1,
      );
    expect((await call("ann", ann)).code).toBe(14);
    provider.publish(ann);
    expect(await call("ann", ann, ann)).toBe("ann");
    expect(await call("ann", ann, bob)).toBe("anonymous");
    provider.publish(bob);
    expect(await call("bob", bob)).toBe("anonymous");
    provider.publish(null);
    expect((await call("bob", bob)).code).toBe(14);
    server.forceShutdown();
    await expect.poll(() => provider.listeners.size).toBe(0);
  });

  it("loads the certificates of both ends from files, and notices a change", async () => {
    const folder = mkdtempSync(join(tmpdir(), "portal-js-"));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const [certificateFile, privateKeyFile] = [join(folder, "cert"), join(folder, "key")];
    const { FileWatcherCertificateProvider, ...create } = grpc.experimental;
    const provider = new FileWatcherCertificateProvider({
      certificateFile,
      privateKeyFile,
      caCertificateFile: certificateFile,
      refreshIntervalMs: 20,
    });
    const save = ({ certificate, privateKey }: typeof ann) => {
      writeFileSync(certificateFile, certificate);
      writeFileSync(privateKeyFile, privateKey);
    };
    grpc.setLogger({ error() {} });
    onTestFinished(() => grpc.setLogger(console));
    save(ann);
    const { address } = await start(
      grpc,
      returnsName,
      {},
      create.createCertificateProviderServerCredentials(provider, provider, true),
    );
    const credentials = create.createCertificateProviderChannelCredentials(provider, provider);
    const call = (name: string) => callUnary(dial(grpc, address, expecting(name), credentials), 1);
    await expect.poll(() => call("ann")).toBe("ann");
    expect(
      (await callUnary(dial(grpc, address, expecting("ann"), createSsl(ann.certificate)), 1)).code,
    ).toBe(14);
    save(bob);
    await expect.poll(() => call("bob")).toBe("bob");
  });
});
