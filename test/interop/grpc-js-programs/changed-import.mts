// Uses portal-kv/grpc-js with libraries whose declarations still import @grpc/grpc-js. It must pass
// the type check, and the server and Fabric's client must work without redirecting the module.
import { promisify } from "node:util";
import { loadSync } from "@grpc/proto-loader";
import { ReflectionService } from "@grpc/reflection";
import { connect } from "@hyperledger/fabric-gateway";
import { gateway, peer } from "@hyperledger/fabric-protos";
import { adaptService } from "@protobuf-ts/grpc-backend";
import { GrpcTransport } from "@protobuf-ts/grpc-transport";
import { MessageType, ScalarType } from "@protobuf-ts/runtime";
import { type ServerCallContext, ServiceType } from "@protobuf-ts/runtime-rpc";
import { HealthImplementation } from "grpc-health-check";
import * as grpc from "portal-kv/grpc-js";

type Text = { text: string };
const Text = new MessageType<Text>("demo.Text", [
  { no: 1, name: "text", kind: "scalar", T: ScalarType.STRING },
]);
const Echo = new ServiceType("demo.Echo", [{ name: "Shout", options: {}, I: Text, O: Text }]);

const server = new grpc.Server();
new ReflectionService(loadSync("counter.proto")).addToServer(server);
new HealthImplementation({ "": "SERVING" }).addToServer(server);
server.addService(
  ...adaptService(Echo, {
    async shout({ text }: Text, context: ServerCallContext) {
      context.trailers.by = "protobuf-ts";
      return { text: `${text.toUpperCase()} for ${context.headers.caller}` };
    },
  }),
);
const evaluate: grpc.handleUnaryCall<gateway.EvaluateRequest, gateway.EvaluateResponse> = (
  call,
  reply,
) => {
  const result = new peer.Response();
  result.setPayload(Buffer.from(`assets of ${call.request.getChannelId()}`));
  const response = new gateway.EvaluateResponse();
  response.setResult(result);
  reply(null, response);
};
server.addService(gateway.GatewayService, { evaluate });
const insecure = grpc.ServerCredentials.createInsecure();
const host = `127.0.0.1:${await promisify(server.bindAsync).call(server, "127.0.0.1:0", insecure)}`;

const client = new grpc.Client(host, grpc.credentials.createInsecure());
const fabric = connect({
  client,
  identity: { mspId: "org", credentials: Buffer.from("certificate") },
  signer: async (digest) => digest,
  evaluateOptions: () => ({ deadline: Date.now() + 60_000 }),
});
const assets = await fabric.getNetwork("trade").getContract("basic").evaluateTransaction("List");
console.log(Buffer.from(assets).toString()); // -> assets of trade

const metadata = new grpc.Metadata();
metadata.set("caller", "ann");
const encode = (message: Text) => Buffer.from(Text.toBinary(message));
const shouted = await new Promise<Text | undefined>((resolve, reject) => {
  client.makeUnaryRequest(
    "/demo.Echo/Shout",
    encode,
    (bytes) => Text.fromBinary(bytes),
    { text: "hello" },
    metadata,
    (error, reply) => (error ? reject(error) : resolve(reply)),
  );
});
console.log(shouted?.text); // -> HELLO for ann

/** This transport creates its own client, so it runs only if the module is redirected. */
export function createTransport(): GrpcTransport {
  const credentials = grpc.credentials.createEmpty();
  const channelCredentials = grpc.credentials.createSsl().compose(credentials);
  return new GrpcTransport({ host, channelCredentials, callOptions: { credentials } });
}

/** A hand-written channel need not implement getChannelzRef, but callers can use it without a check. */
export function wrap(channel: Omit<grpc.ChannelInterface, "getChannelzRef">): number {
  const wrapped = new grpc.Client(host, grpc.credentials.createInsecure(), {
    channelOverride: channel,
  });
  return wrapped.getChannel().getChannelzRef().id;
}

client.close();
server.forceShutdown();
