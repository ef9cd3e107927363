// Code as grpc-tools generates it, with google-protobuf. The generator downloads its programs from outside of npm, so this
// takes code that a project has generated and published: that of Hyperledger Fabric.
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import fabric from "@hyperledger/fabric-protos";
import { listen } from "./listen.cjs";

const { common, gateway, orderer, peer } = fabric;
const server = new grpc.Server();
server.addService(gateway.GatewayService, {
  evaluate({ request }, callback) {
    callback(
      null,
      new gateway.EvaluateResponse().setResult(
        new peer.Response().setMessage(request.getChannelId()),
      ),
    );
  },
  chaincodeEvents(call) {
    for (const block of [7, 8])
      call.write(new gateway.ChaincodeEventsResponse().setBlockNumber(block));
    call.end();
  },
});
server.addService(orderer.AtomicBroadcastService, {
  broadcast(call) {
    call.on("data", (envelope) =>
      call.write(new orderer.BroadcastResponse().setInfo(envelope.getPayload_asB64())),
    );
    call.on("end", () => call.end());
  },
});
const target = [await listen(server), grpc.credentials.createInsecure()];

const client = new gateway.GatewayClient(...target);
const evaluate = promisify(client.evaluate).bind(client);
const response = await evaluate(new gateway.EvaluateRequest().setChannelId("shop"));
console.log(response.getResult().getMessage()); // -> shop
console.log(await evaluate({}).catch((error) => error.details));
// -> Request message serialization failure: Expected argument of type gateway.EvaluateRequest
const events = await client.chaincodeEvents(new gateway.SignedChaincodeEventsRequest()).toArray();
console.log(events.map((event) => event.getBlockNumber())); // -> [ 7, 8 ]
const broadcast = new orderer.AtomicBroadcastClient(...target).broadcast();
broadcast.end(new common.Envelope().setPayload(Uint8Array.of(1, 2, 3)));
for await (const reply of broadcast) console.log(reply.getInfo()); // -> AQID
server.forceShutdown();
