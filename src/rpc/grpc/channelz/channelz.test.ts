import { afterEach, describe, expect, it, vi } from "vitest";
import { Status, StatusError } from "../../../base/status.ts";
import { patience } from "../../../base/testing/patience.ts";
import {
  ChannelzDefinition,
  ChannelTraceEvent_Severity as Severity,
  ChannelConnectivityState_State as State,
} from "../../../wire/generated/channelz.ts";
import { Channel, type ChannelOptions } from "../client/channel.ts";
import { createClient } from "../client/client.ts";
import { GrpcServer } from "../server/server.ts";
import { TextDefinition } from "../testing/text-service.ts";
import { ChannelzService } from "./channelz-service.ts";

const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/**
 * Starts a server with channelz, and returns a channelz client and a function that opens more
 * channels.
 */
async function open() {
  const server = new GrpcServer();
  server.addService(TextDefinition, {
    one(request) {
      if (request === "fail") throw new StatusError(Status.ABORTED, "as asked");
      if (request === "hang") return new Promise<string>(() => {});
      return request;
    },
  });
  const service = new ChannelzService();
  service.register(server);
  const { address } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  const dial = (target: string, options: ChannelOptions = {}) => {
    const channel = new Channel(target, options);
    closers.push(() => channel.close());
    return channel;
  };
  return { address, service, dial, asker: createClient(ChannelzDefinition, dial(address)) };
}

describe("channelz", () => {
  it("reports servers and their sockets", async () => {
    const { address, asker: channelz } = await open();
    const { server: servers, end } = await channelz.getServers({});
    expect(end).toBe(true);
    expect(servers).toMatchObject([
      { ref: { serverId: 1, name: address }, data: { callsStarted: 1 } },
    ]);
    const { socketRef } = await channelz.getServerSockets({ serverId: 1 });
    const { socket } = await channelz.getSocket({ socketId: socketRef[0]?.socketId ?? 0 });
    const local = socket?.local?.address;
    if (local?.$case !== "tcpipAddress") throw new Error("no address");
    expect([...local.value.ipAddress]).toEqual([127, 0, 0, 1]);
    expect(socket?.data?.lastMessageReceivedTimestamp).toBeInstanceOf(Date);
  });

  it("reports a channel, its subchannel and its socket", async () => {
    const { address, service, dial, asker: channelz } = await open();
    const channel = dial(address);
    service.addChannel(channel);
    service.addChannel(channel);
    const text = createClient(TextDefinition, channel);
    await text.one("a");
    await expect(text.one("fail")).rejects.toThrow();

    const { channel: all, end } = await channelz.getTopChannels({});
    expect(end).toBe(true);
    expect(all.length).toBe(1);
    const counts = { callsStarted: 2, callsSucceeded: 1, callsFailed: 1 };
    const data = { state: { state: State.READY }, target: address, ...counts };
    expect(all[0]).toMatchObject({ ref: { name: address }, data });
    expect(all[0]?.data?.lastCallStartedTimestamp).toBeInstanceOf(Date);
    const events = all[0]?.data?.trace?.events.map((event) => event.description);
    expect(events).toEqual(["created", "CONNECTING", "READY"]);
    expect(all[0]?.data?.trace?.numEventsLogged).toBe(3);
    const { channelId = 0 } = all[0]?.ref ?? {};
    const { channel: same } = await channelz.getChannel({ channelId });
    expect(same).toMatchObject({ ref: { channelId, name: address }, data });
    expect(same?.subchannelRef).toEqual(all[0]?.subchannelRef);

    const { subchannelId = 0 } = all[0]?.subchannelRef[0] ?? {};
    const { subchannel } = await channelz.getSubchannel({ subchannelId });
    expect(subchannel).toMatchObject({ ref: { subchannelId, name: address }, data });
    expect(subchannel?.data?.lastCallStartedTimestamp).toBeInstanceOf(Date);
    const { socketId = 0 } = subchannel?.socketRef[0] ?? {};
    const { socket } = await channelz.getSocket({ socketId });
    expect(socket).toMatchObject({ ref: { socketId, name: address } });
    // The other end of that socket is one of the server's sockets.
    const { socketRef } = await channelz.getServerSockets({ serverId: 1 });
    const port = (one: typeof socket) =>
      one?.local?.address?.$case === "tcpipAddress" && one.local.address.value.port;
    expect(socketRef.map((one) => one.name)).toContain(`127.0.0.1:${port(socket)}`);
    const ids = [1, channelId, subchannelId, socketId, ...socketRef.map((one) => one.socketId)];
    expect(new Set(ids).size).toBe(ids.length);
  });

  it("counts streams and messages at both ends of a connection", async () => {
    const { address, service, dial, asker: channelz } = await open();
    const channel = dial(address);
    service.addChannel(channel);
    const text = createClient(TextDefinition, channel);
    await text.one("a");
    await expect(text.one("fail")).rejects.toThrow();
    const stop = new AbortController();
    const hanging = text.one("hang", { signal: stop.signal });
    const socketOf = async (socketId = 0) => (await channelz.getSocket({ socketId })).socket;
    const ours = async () => {
      const { channel: all } = await channelz.getTopChannels({});
      const { subchannelId = 0 } = all[0]?.subchannelRef[0] ?? {};
      const { subchannel } = await channelz.getSubchannel({ subchannelId });
      return socketOf(subchannel?.socketRef[0]?.socketId);
    };
    const local = (await ours())?.local?.address;
    const name = local?.$case === "tcpipAddress" ? `127.0.0.1:${local.value.port}` : "";
    const theirs = async () => {
      const { socketRef } = await channelz.getServerSockets({ serverId: 1 });
      return socketOf(socketRef.find((one) => one.name === name)?.socketId);
    };
    await vi.waitFor(
      async () => expect((await theirs())?.data?.messagesReceived).toBe(3),
      patience,
    );
    stop.abort();
    await expect(hanging).rejects.toThrow();
    const streams = { streamsStarted: 3, streamsSucceeded: 2, streamsFailed: 1 };
    const at = expect.any(Date);
    expect((await ours())?.data).toMatchObject({
      ...streams,
      messagesSent: 3,
      messagesReceived: 1,
      lastLocalStreamCreatedTimestamp: at,
      lastRemoteStreamCreatedTimestamp: undefined,
    });
    await vi.waitFor(async () => {
      expect((await theirs())?.data).toMatchObject({
        ...streams,
        messagesSent: 1,
        messagesReceived: 3,
        lastLocalStreamCreatedTimestamp: undefined,
        lastRemoteStreamCreatedTimestamp: at,
      });
    }, patience);
  });

  it("reports why a channel cannot connect", async () => {
    const { service, dial, asker: channelz } = await open();
    const channel = dial("127.0.0.1:1");
    service.addChannel(channel);
    channel.connect();
    await vi.waitFor(() => expect(channel.state).toBe("TRANSIENT_FAILURE"), patience);
    const { channel: all } = await channelz.getTopChannels({});
    expect(all[0]?.data?.trace?.events.at(-1)).toMatchObject({
      description: expect.stringContaining("cannot connect to 127.0.0.1:1"),
      severity: Severity.CT_WARNING,
    });
  });

  it("paginates, and drops closed channels", async () => {
    const { address, service, dial, asker: channelz } = await open();
    const channels = Array.from({ length: 5 }, () => dial(address));
    for (const channel of channels) service.addChannel(channel);
    const seen: number[] = [];
    const answers: number[] = [];
    for (let end = false; !end; ) {
      const startChannelId = (seen.at(-1) ?? 0) + 1;
      const page = await channelz.getTopChannels({ startChannelId, maxResults: 2 });
      answers.push(page.channel.length);
      seen.push(...page.channel.map((one) => one.ref?.channelId ?? 0));
      end = page.end;
    }
    expect(answers).toEqual([2, 2, 1]);
    await channels[1]?.close();
    const { channel: left } = await channelz.getTopChannels({});
    const expected = seen.filter((_, i) => i !== 1);
    expect(left.map((one) => one.ref?.channelId)).toEqual(expected);
    const gone = channelz.getChannel({ channelId: seen[1] ?? 0 });
    await expect(gone).rejects.toMatchObject({ code: Status.NOT_FOUND });
  });

  it("returns NOT_FOUND for unknown ids", async () => {
    const { asker: channelz } = await open();
    const notFound = { code: Status.NOT_FOUND };
    await expect(channelz.getServer({ serverId: 99 })).rejects.toMatchObject(notFound);
    await expect(channelz.getServerSockets({ serverId: 99 })).rejects.toMatchObject(notFound);
    await expect(channelz.getChannel({ channelId: 1 })).rejects.toMatchObject(notFound);
    await expect(channelz.getSubchannel({ subchannelId: 1 })).rejects.toMatchObject(notFound);
    await expect(channelz.getSocket({ socketId: 1 })).rejects.toMatchObject(notFound);
  });
});

it("keeps the released name of the method that replaces the reported servers", () => {
  expect(ChannelzService.prototype.tellOnlyOf).toBeTypeOf("function");
});
