// Tests server reflection from a client's side: service names, files with their imports, and
// errors.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Status } from "../../../base/status.ts";
import { decodeFileSet } from "../../../wire/file-descriptors.ts";
import {
  ServerReflectionDefinition,
  type ServerReflectionRequest,
} from "../../../wire/generated/reflection.ts";
import { Channel } from "../client/channel.ts";
import { createClient } from "../client/client.ts";
import { loadProto } from "../schema/load-proto.ts";
import { HealthService } from "../server/health.ts";
import { GrpcServer } from "../server/server.ts";
import { ReflectionService } from "./reflection-service.ts";

type Question = NonNullable<ServerReflectionRequest["messageRequest"]>;

const folder = mkdtempSync(join(tmpdir(), "reflection-"));
const server = new GrpcServer();
let channel: Channel;

beforeAll(async () => {
  writeFileSync(
    join(folder, "shop.proto"),
    `syntax = "proto2"; package shop;
     import "google/protobuf/timestamp.proto";
     message Order { optional google.protobuf.Timestamp at = 1; extensions 100 to 199; }
     extend Order { optional string note = 100; }
     service Orders { rpc Get(Order) returns (Order); }`,
  );
  new ReflectionService().register(server);
  new HealthService().register(server);
  const { port } = await server.listen({ port: 0 });
  channel = new Channel(`127.0.0.1:${port}`);
  // Reflection must also describe services that are added after the server starts.
  server.addService((await loadProto(join(folder, "shop.proto"))).service("Orders"), {});
  server.addRawUnary("/raw.Bytes/Get", (call) => call.reply(Buffer.alloc(0), 0, 0));
});

afterAll(async () => {
  await channel.close();
  await server.shutdown(0);
  rmSync(folder, { recursive: true, force: true });
});

/** Sends the requests on one stream and returns the responses. */
async function ask(...questions: Question[]) {
  const call = createClient(ServerReflectionDefinition, channel).serverReflectionInfo();
  for (const messageRequest of questions) await call.write({ host: "here", messageRequest });
  call.end();
  const answers = [];
  for await (const answer of call) {
    expect(answer.validHost).toBe("here");
    answers.push(answer.messageResponse);
  }
  expect(answers.length).toBe(questions.length);
  return answers;
}

/** Returns the names of the files in a response. */
function filesIn(answer: Awaited<ReturnType<typeof ask>>[number]): string[] {
  if (answer?.$case !== "fileDescriptorResponse") throw new Error(JSON.stringify(answer));
  const protos = answer.value.fileDescriptorProto;
  // Wrap each file as field 1 of a FileDescriptorSet, so that decodeFileSet can read it.
  return protos.map((bytes) => {
    const length = [(bytes.length & 127) | 128, bytes.length >> 7];
    const set = Buffer.concat([Buffer.from([10, ...length]), bytes]);
    return decodeFileSet(set)[0]?.name ?? "";
  });
}

it("lists all services, including both reflection versions", async () => {
  const [answer] = await ask({ $case: "listServices", value: "" });
  expect(answer).toMatchObject({ $case: "listServicesResponse" });
  const names = (answer as { value: { service: { name: string }[] } }).value.service;
  expect(names.map((one) => one.name)).toEqual([
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
    "raw.Bytes",
    "shop.Orders",
  ]);
});

it("returns a symbol's file with its imports, and sends each import once per stream", async () => {
  const answers = await ask(
    { $case: "fileContainingSymbol", value: "shop.Orders.Get" },
    { $case: "fileByFilename", value: "shop.proto" },
    { $case: "fileContainingSymbol", value: "grpc.health.v1.HealthCheckResponse.SERVING" },
    { $case: "fileContainingSymbol", value: "grpc.reflection.v1alpha.ErrorResponse" },
  );
  expect(answers.map(filesIn)).toEqual([
    ["shop.proto", "google/protobuf/timestamp.proto"],
    ["shop.proto"],
    ["grpc/health/v1/health.proto"],
    ["grpc/reflection/v1alpha/reflection.proto"],
  ]);
});

it("finds extensions by number and by message", async () => {
  const [file, numbers, none] = await ask(
    {
      $case: "fileContainingExtension",
      value: { containingType: "shop.Order", extensionNumber: 100 },
    },
    { $case: "allExtensionNumbersOfType", value: "shop.Order" },
    { $case: "allExtensionNumbersOfType", value: "google.protobuf.Timestamp" },
  );
  expect(filesIn(file)[0]).toBe("shop.proto");
  expect(numbers).toMatchObject({ value: { extensionNumber: [100] } });
  expect(none).toMatchObject({ value: { extensionNumber: [] } });
});

it("returns NOT_FOUND for unknown symbols, files and messages", async () => {
  const answers = await ask(
    { $case: "fileContainingSymbol", value: "raw.Bytes" },
    { $case: "fileByFilename", value: "nothing.proto" },
    { $case: "allExtensionNumbersOfType", value: "no.Message" },
  );
  for (const answer of answers) {
    expect(answer).toMatchObject({ value: { errorCode: Status.NOT_FOUND } });
  }
});
