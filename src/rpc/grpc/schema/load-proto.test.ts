// Tests services loaded from .proto files at run time, and the same files as descriptors for
// generated code.

import * as protobuf from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { writeTextFile } from "../../../io/disk/text-file.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { makeFile, standardFiles } from "../../../wire/file-descriptors.ts";
import { Channel } from "../client/channel.ts";
import { createClient } from "../client/client.ts";
import { GrpcServer } from "../server/server.ts";
import { type LoadedProto, type LoadProtoOptions, loadProto } from "./load-proto.ts";
import { type GeneratedService, serviceOf } from "./service-of.ts";

const shopProto = `
syntax = "proto3";
package shop.v1;
import "google/protobuf/timestamp.proto";
import "common/money.proto";

message Order {
  string order_id = 1;
  int64 serial = 2;
  repeated Line lines = 3;
  map<string, common.Money> prices = 4;
  optional int32 rank = 5;
  oneof target { string street = 6; uint64 box_number = 7; }
  google.protobuf.Timestamp at = 8;
  State state = 9;
  bytes note = 10;
  message Line { string what = 1; sint32 count = 2; }
  enum State { OPEN = 0; SENT = 1; }
}
service Orders {
  rpc GetOrder(Order) returns (Order);
  rpc WatchOrders(Order) returns (stream Order);
  rpc PutOrders(stream Order) returns (Order);
  rpc Trade(stream Order) returns (stream Order);
}`;
const moneyProto = `
syntax = "proto3";
package common;
message Money { string currency = 1; int64 cents = 2; }`;

const disk = new MemoryDisk(1);

beforeAll(async () => {
  for (const folder of ["protos", "protos/shop", "shared", "shared/common"]) {
    await disk.makeFolder(folder);
  }
  await writeTextFile(disk, "protos/shop/orders.proto", shopProto);
  await writeTextFile(disk, "shared/common/money.proto", moneyProto);
  await writeTextFile(disk, "protos/broken.proto", 'syntax = "proto3"; message { }');
  await writeTextFile(disk, "protos/lonely.proto", 'syntax = "proto3"; message A { Gone b = 1; }');
});

function load(options: LoadProtoOptions = {}): Promise<LoadedProto> {
  const includeFolders = ["protos", "shared"];
  return loadProto("shop/orders.proto", { includeFolders, ...options }, { disk });
}

const order = {
  orderId: "o1",
  serial: 9007199254740993n,
  lines: [{ what: "tea", count: -2 }],
  prices: { full: { currency: "EUR", cents: 5n } },
  rank: 0,
  boxNumber: 7n,
  at: { seconds: 12n, nanos: 5 },
  state: "SENT",
  note: Buffer.from("hi"),
};

describe("loadProto", () => {
  it("round-trips all kinds of fields, with 64-bit integers as bigints", async () => {
    const type = (await load()).message("shop.v1.Order");
    const bytes = type.encode(type.fromPartial(order)).finish();
    expect(type.decode(bytes)).toEqual({ ...order, target: "boxNumber" });
  });

  it("rejects invalid field values, including in nested messages", async () => {
    const type = (await load()).message("shop.v1.Order");
    const wrong: Record<string, unknown[]> = {
      orderId: [{}, Promise.resolve("o1")],
      serial: ["abc", {}, Number.NaN],
      rank: ["abc", 2 ** 40, Number.NaN],
      note: [5, new ArrayBuffer(2), new Uint16Array([300])],
      state: ["GONE"],
      at: [Promise.resolve({}), { nanos: "abc" }],
      lines: [[{ count: "abc" }]],
      prices: [{ full: { cents: "abc" } }],
    };
    for (const [name, values] of Object.entries(wrong)) {
      for (const value of values) {
        expect(() => type.fromPartial({ [name]: value })).toThrow("cannot be");
      }
    }
    const meant = { orderId: 5, serial: "7", rank: "3", state: 1, note: [1, 2], lines: null };
    expect(type.decode(type.encode(type.fromPartial(meant)).finish())).toMatchObject({
      orderId: "5",
      serial: 7n,
      rank: 3,
      state: "SENT",
      note: Buffer.from([1, 2]),
    });
    const orderId = new URL("http://127.0.0.1/o1");
    expect(type.fromPartial({ orderId })).toMatchObject({ orderId: orderId.href });
  });

  it("honours the longs, enums and keepCase options", async () => {
    const type = (await load({ longs: "number", enums: "number", keepCase: true })).message(
      "shop.v1.Order",
    );
    const sent = { order_id: "o2", serial: 12, state: "SENT" };
    const decoded = type.decode(type.encode(type.fromPartial(sent)).finish());
    expect(decoded).toMatchObject({ order_id: "o2", serial: 12, state: 1, lines: [] });
    const texts = (await load({ longs: "string" })).message("shop.v1.Order");
    const bytes = texts.encode(texts.fromPartial({ serial: "9007199254740993" })).finish();
    expect(texts.decode(bytes).serial).toBe("9007199254740993");
  });

  it("fills in defaults, but leaves fields with explicit presence unset", async () => {
    const type = (await load()).message("shop.v1.Order");
    const bytes = type.encode(type.fromPartial({ lines: [{}], prices: { a: {} } })).finish();
    expect(type.decode(bytes)).toEqual({
      orderId: "",
      serial: 0n,
      state: "OPEN",
      note: Buffer.alloc(0),
      lines: [{ what: "", count: 0 }],
      prices: { a: { currency: "", cents: 0n } },
    });
  });

  it("finds a service by full name or suffix, and lists the services if none matches", async () => {
    const proto = await load();
    expect(proto.service("Orders")).toBe(proto.service("shop.v1.Orders"));
    expect(() => proto.service("Order")).toThrow("no service Order. Services: shop.v1.Orders");
  });

  it("names a missing or malformed file and suggests a fix", async () => {
    const failing = async (file: string) => loadProto(file, {}, { disk });
    await expect(failing("protos/nowhere.proto")).rejects.toThrow(
      "Cannot load protos/nowhere.proto: it is not in protos. Add its directory to includeFolders",
    );
    await expect(failing("protos/shop/orders.proto")).rejects.toThrow(
      "Cannot load common/money.proto (imported by protos/shop/orders.proto)",
    );
    await expect(failing("protos/broken.proto")).rejects.toThrow(
      "Cannot load broken.proto: illegal",
    );
    await expect(failing("protos/lonely.proto")).rejects.toThrow("Is an import missing?");
  });

  it("serves and calls a loaded service, including streams", async () => {
    const orders = (await load()).service("Orders");
    const server = new GrpcServer();
    server.addService(orders, {
      getOrder: (request: { orderId: string }) => ({ orderId: `got ${request.orderId}` }),
      async *trade(requests: AsyncIterable<{ serial: bigint }>) {
        for await (const { serial } of requests) yield { serial: serial + 1n };
      },
    });
    const { port } = await server.listen({ port: 0 });
    const channel = new Channel(`127.0.0.1:${port}`);
    try {
      const client = createClient(orders, channel);
      expect(await client.getOrder?.({ orderId: "o3" })).toMatchObject({ orderId: "got o3" });
      const trade = client.trade?.();
      await trade.write({ serial: 41 });
      trade.end();
      for await (const reply of trade) expect(reply.serial).toBe(42n);
      await expect(client.putOrders?.().response).rejects.toMatchObject({ code: 12 });
    } finally {
      await channel.close();
      await server.shutdown(1_000);
    }
  });
});

describe("serviceOf", () => {
  let server: GrpcServer;
  let channel: Channel;
  afterAll(async () => {
    await channel?.close();
    await server?.shutdown(0);
  });

  it("adapts a protoc-gen-es service, including its file descriptors", async () => {
    const loaded = (await load()).service("Orders");
    const file = [...standardFiles(), ...(loaded.files?.() ?? []).map(makeFile)];
    // Build a registry as generated code does, which validates and links the descriptors.
    const byName = new Map(file.map((one) => [one.name, one]));
    const registry = protobuf.createFileRegistry(
      byName.get("shop/orders.proto") as (typeof file)[number],
      (name) => byName.get(name),
    );
    const described = registry.getService("shop.v1.Orders") as GeneratedService;
    const adapted = serviceOf(described, protobuf);
    expect(adapted.files().map((one) => one.name)).toEqual([
      "shop/orders.proto",
      "google/protobuf/timestamp.proto",
      "common/money.proto",
    ]);
    server = new GrpcServer();
    server.addService(adapted, { getOrder: (request) => request });
    const { port } = await server.listen({ port: 0 });
    channel = new Channel(`127.0.0.1:${port}`);
    // The client uses the loaded .proto file, and the server uses the descriptors.
    const reply = await createClient(loaded, channel).getOrder?.(order);
    expect(reply).toEqual({ ...order, target: "boxNumber" });
  });
});
