import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { makeCertificate } from "../../store/peer/testing/certificates.ts";
import type { Untyped } from "./definitions.ts";
import type { experimental, Server } from "./exports.ts";
import {
  callUnary,
  dial,
  echo,
  eventsOf,
  type Handlers,
  libraries,
  metadataOf,
  service,
  start,
} from "./testing/libraries.ts";

const returnsPeer: Handlers = { ...echo, one: (call, callback) => callback(null, call.getPeer()) };
const made = await makeCertificate("ann");
const [cert, key] = [Buffer.from(made.cert), Buffer.from(made.key)];
const pairs = [{ private_key: key, cert_chain: cert }];
const byName = { "grpc.ssl_target_name_override": "ann" };

describe.each(libraries)("%s", (_, grpc) => {
  const insecure = grpc.ServerCredentials.createInsecure();
  const bind = (server: Server, address: string) =>
    promisify(server.bindAsync).call(server, address, insecure);

  it("reports channel states, and lets calls finish after close", async () => {
    const { client } = await start(grpc, echo);
    const channel = client.getChannel();
    const watch = promisify(channel.watchConnectivityState).bind(channel);
    const { IDLE, READY, SHUTDOWN } = grpc.connectivityState;
    expect(channel.getConnectivityState(false)).toBe(IDLE);
    await promisify(grpc.waitForClientReady)(client, Number.POSITIVE_INFINITY);
    await expect(watch(READY, Date.now() + 5)).rejects.toThrow("Deadline passed");
    const call = client.both();
    call.write(1);
    await once(call, "metadata");
    const changed = watch(READY, Number.POSITIVE_INFINITY);
    client.close();
    await changed;
    expect(channel.getConnectivityState(false)).toBe(SHUTDOWN);
    expect(await call.end(2).toArray()).toEqual([1, 2]);
    await expect(callUnary(client, 1)).rejects.toThrow("Channel has been shut down");
  });

  it("shares a connection between clients with the same settings", async () => {
    const { client, address } = await start(grpc, returnsPeer);
    const [peer, second] = [await callUnary(client, 1), dial(grpc, address)];
    expect(await callUnary(second, 1)).toBe(peer);
    client.close();
    expect(await callUnary(second, 1)).toBe(peer);
    for (const options of [{ "grpc.use_local_subchannel_pool": 1 }, { "pool.member": 2 }]) {
      expect([peer]).not.toContain(await callUnary(dial(grpc, address, options), 1));
    }
  });

  it("fails without a server unless waitForReady is set", async () => {
    const folder = mkdtempSync(join(tmpdir(), "portal-js-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const address = `unix:${folder}/s`;
    const options = {
      "grpc.initial_reconnect_backoff_ms": 10,
      "grpc.max_reconnect_backoff_ms": 20,
    };
    const [client, closed] = [dial(grpc, address, options), dial(grpc, address, options)];
    const abandoned = callUnary(closed, 1, new grpc.Metadata({ waitForReady: true }));
    expect((await callUnary(client, 1)).message).toMatch(
      /^14 UNAVAILABLE: No connection established.*ENOENT/,
    );
    await expect(promisify(grpc.waitForClientReady)(client, Date.now() + 5)).rejects.toThrow(
      "Failed to connect before the deadline",
    );
    closed.close();
    expect((await abandoned).message).toBe("14 UNAVAILABLE: Channel closed before call started");
    const waiting = callUnary(client, 2, new grpc.Metadata({ waitForReady: true }));
    expect(await bind((await start(grpc, echo)).server, address)).toBe(1);
    expect(await waiting).toBe(2);
  });

  it("binds, drains and unbinds ports, and changes services while serving", async () => {
    const { server, client, address, port } = await start(grpc, returnsPeer);
    expect(await bind(server, address)).toBe(port);
    await expect(bind((await start(grpc, echo)).server, address)).rejects.toThrow(
      /No address added.*EADDRINUSE/,
    );
    const peer = await callUnary(client, 1);
    server.drain(address, 60_000);
    await expect
      .poll(async () => String(await callUnary(client, 1)).replace(peer, ""))
      .toMatch(/^127/);
    expect(() => server.addService(service, echo)).toThrow("already provided");
    server.removeService(service);
    expect((await callUnary(client, 1)).code).toBe(12);
    server.addService(service, { One: echo.one as never });
    expect(await callUnary(client, 1)).toBe(1);
    server.unbind(address);
    await expect
      .poll(() => client.getChannel().getConnectivityState(false))
      .toBe(grpc.connectivityState.IDLE);
  });

  it("completes a shutdown once calls have finished or been forced to end", async () => {
    const { server, client } = await start(grpc, echo);
    const [finished, cut] = [client.both(), client.both()];
    for (const call of [finished, cut]) call.write(1);
    const events = eventsOf(cut);
    await Promise.all([once(finished, "metadata"), once(cut, "data")]);
    let isDown = false;
    server.tryShutdown(() => {
      isDown = true;
    });
    expect([await finished.end(2).toArray(), isDown]).toEqual([[1, 2], false]);
    server.forceShutdown();
    expect((await events).at(-1)).toMatch(/^status (1|14)$/);
    await expect.poll(() => isDown).toBe(true);
    await expect(bind(server, "127.0.0.1:0")).rejects.toThrow("after shutdown");
  });

  it.each([false, true])("serves injected connections (TLS: %s)", async (isSecure) => {
    const { server } = await start(grpc, echo);
    const injector = server.createConnectionInjector(
      isSecure ? grpc.ServerCredentials.createSsl(null, pairs) : insecure,
    );
    const front = createServer((socket) => injector.injectConnection(socket)).listen(
      0,
      "127.0.0.1",
    );
    onTestFinished(() => void front.close());
    await once(front, "listening");
    const address = `127.0.0.1:${(front.address() as AddressInfo).port}`;
    expect(
      await callUnary(
        dial(grpc, address, byName, isSecure ? grpc.credentials.createSsl(cert) : undefined),
        1,
      ),
    ).toBe(1);
    injector.destroy();
  });

  it("verifies certificates on both ends, and generates credentials for each call", async () => {
    const { address } = await start(
      grpc,
      {
        one: (call, callback) =>
          callback(null, [
            call.getAuthContext().sslPeerCertificate?.subject.CN,
            call.metadata.getMap(),
          ]),
      },
      {},
      grpc.ServerCredentials.createSsl(cert, pairs, true),
    );
    const {
      createSsl,
      createFromMetadataGenerator,
      createFromGoogleCredential,
      combineChannelCredentials,
    } = grpc.credentials;
    const mutual = createSsl(cert, key, cert);
    const google = createFromGoogleCredential({ getRequestHeaders: async (url = "") => ({ url }) });
    const client = dial(
      grpc,
      address,
      { ...byName, "grpc.default_authority": "api:1" },
      combineChannelCredentials(mutual, google),
    );
    const credentials = createFromMetadataGenerator(({ method_name }, done) =>
      done(null, metadataOf(grpc, { method_name })),
    );
    expect(await callUnary(client, 1, { credentials })).toMatchObject([
      "ann",
      { url: "https://api/test.Json", method_name: "/test.Json/One" },
    ]);
    const broken = createFromMetadataGenerator((_, done) => done(new Error("expired")));
    expect((await callUnary(client, 1, { credentials: broken })).message).toBe(
      "2 UNKNOWN: Getting metadata from plugin failed with error: expired",
    );
    const refused = [
      dial(grpc, address, byName, createSsl(cert)),
      dial(grpc, address, byName, createSsl(null, key, cert)),
      dial(grpc, address, { "grpc.ssl_target_name_override": "other" }, mutual),
      dial(
        grpc,
        address,
        byName,
        createSsl(cert, key, cert, { checkServerIdentity: () => new Error("no") }),
      ),
    ];
    for (const one of refused) expect((await callUnary(one, 1)).code).toBe(14);
    expect(() => grpc.credentials.createInsecure().compose(google)).toThrow(
      "Cannot compose insecure",
    );
  });

  it.each(libraries)("limits and compresses messages sent to a server of %s", async (_, other) => {
    const { address, client } = await start(other, echo, { "grpc.max_receive_message_length": -1 });
    const large = "x".repeat(4_200_000);
    expect((await callUnary(client, large)).message).toMatch(
      "8 RESOURCE_EXHAUSTED: Received message larger than max",
    );
    expect(
      (await callUnary(dial(grpc, address, { "grpc.max_send_message_length": 3 }), "long")).code,
    ).toBe(8);
    for (const algorithm of [1, 2]) {
      expect(
        await callUnary(
          dial(grpc, address, { "grpc.default_compression_algorithm": algorithm }),
          "abc",
        ),
      ).toBe("abc");
    }
  });

  it("retries according to the service config unless retries are disabled", async () => {
    const { address } = await start(grpc, {
      one: ({ metadata }, callback) =>
        callback({ code: 10, details: String(metadata.get("grpc-previous-rpc-attempts")) }),
    });
    const retryPolicy = {
      maxAttempts: 3,
      initialBackoff: "0.001s",
      maxBackoff: "0.001s",
      backoffMultiplier: 1,
      retryableStatusCodes: ["ABORTED"],
    };
    const methodConfig = [
      { name: [{ service: "test.Json" }], timeout: { seconds: 600, nanos: 0 }, retryPolicy },
    ];
    const options = {
      "grpc.service_config": JSON.stringify({ loadBalancingConfig: [], methodConfig }),
    };
    expect((await callUnary(dial(grpc, address, options), 1)).details).toBe("2");
    expect(
      (await callUnary(dial(grpc, address, { ...options, "grpc.enable_retries": 0 }), 1)).details,
    ).toBe("");
  });

  it("balances calls across the addresses from a registered resolver", async () => {
    const servers = await Promise.all(
      ["a", "b"].map((name) => start(grpc, { one: (_, callback) => callback(null, name) })),
    );
    class Ports {
      static getDefaultAuthority = () => "ports";
      readonly updateResolution: () => void;
      constructor({ path }: experimental.GrpcUri, listener: experimental.ResolverListener) {
        const found = path
          .split(",")
          .map((port) => ({ addresses: [{ host: "127.0.0.1", port: Number(port) }] }));
        this.updateResolution = () =>
          setImmediate(listener, grpc.experimental.statusOrFromValue(found), {}, null, "");
      }
      destroy() {}
    }
    grpc.experimental.registerResolver("ports", Ports);
    const client = dial(grpc, `ports:///${servers.map(({ port }) => port)}`, {
      "grpc.service_config": '{"loadBalancingConfig":[{"round_robin":{}}]}',
    });
    await expect
      .poll(async () => [await callUnary(client, 1), await callUnary(client, 1)].sort())
      .toEqual(["a", "b"]);
  });

  it("reports channels and servers through channelz", async () => {
    const { server, client, address } = await start(grpc, echo);
    grpc.addAdminServicesToServer(server);
    await callUnary(client, 1);
    const Channelz = grpc.makeClientConstructor(grpc.getChannelzServiceDefinition(), "Channelz");
    const admin: Untyped = new Channelz(address, grpc.credentials.createInsecure(), {
      "grpc.enable_http_proxy": 0,
    });
    onTestFinished(() => admin.close());
    const { channel } = await promisify(admin.GetTopChannels).call(admin, {});
    expect(channel.map(({ data }: Untyped) => data.target)).toContainEqual(
      expect.stringContaining(address),
    );
    expect((await promisify(admin.getServers).call(admin, {})).server).not.toEqual([]);
    // The two libraries spell the fields differently.
    const [{ id }, { id: serverId }] = [
      client.getChannel().getChannelzRef(),
      server.getChannelzRef(),
    ];
    const found = await promisify(admin.GetChannel).call(admin, { channelId: id, channel_id: id });
    expect(found.channel.data.target).toContain(address);
    const own = await promisify(admin.GetServer).call(admin, { serverId, server_id: serverId });
    expect(Number(own.server.ref.serverId ?? own.server.ref.server_id)).toBe(serverId);
  });

  it("reports per-call load metrics in a trailer", async () => {
    const one: Handlers["one"] = (call, callback) => {
      call.getMetricsRecorder().recordCPUUtilizationMetric(0.5);
      call.getMetricsRecorder().recordNamedMetric("a", 2);
      callback({ code: 8 });
    };
    const { client } = await start(grpc, { one }, { "grpc.server_call_metric_recording": 1 });
    const [report] = (await callUnary(client, 1)).metadata.get("endpoint-load-metrics-bin");
    expect(report.toString("hex")).toBe("09000000000000e03f420c0a0161110000000000000040");
  });

  it("streams server load metrics periodically to a subscriber", async () => {
    const { server, client } = await start(grpc, {});
    const recorder = new grpc.ServerMetricRecorder();
    recorder.addToServer(server);
    recorder.setQpsMetric(2);
    const path = "/xds.service.orca.v3.OpenRcaService/StreamCoreMetrics";
    const everyMillisecond = Buffer.from("0a0410c0843d", "hex");
    const call = client.makeServerStreamRequest(
      path,
      () => everyMillisecond,
      (bytes) => bytes.toString("hex"),
      0,
    );
    const reports: string[] = [];
    await eventsOf(call.on("data", (report) => reports.push(report) === 2 && call.cancel()));
    expect(reports.slice(0, 2)).toEqual(Array(2).fill("310000000000000040"));
  });
});
