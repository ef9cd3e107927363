// Runs Google's Pub/Sub client, which is built on google-gax, against an in-process server. It
// covers a retried call, pagination, an error, and a stream with acknowledgements. The address,
// project and credentials are explicit, so the client does not try to discover them.
import { EventEmitter, once } from "node:events";
import { PubSub } from "@google-cloud/pubsub";
import grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { listen } from "./listen.cjs";

process.env.METADATA_SERVER_DETECTION = "none";

const includeDirs = ["@google-cloud/pubsub", "google-gax"].map(
  (name) => `node_modules/${name}/build/protos`,
);
const { Publisher, Subscriber } = grpc.loadPackageDefinition(
  loadSync("google/pubsub/v1/pubsub.proto", { includeDirs }),
).google.pubsub.v1;
const attempts = [];
const news = new EventEmitter();
const server = new grpc.Server();
server.addService(Publisher.service, {
  publish: (call, callback) =>
    callback(attempts.push(call) === 1 ? { code: grpc.status.UNAVAILABLE } : null, {
      messageIds: ["m1"],
    }),
  listTopics: ({ request: { project, pageToken } }, callback) =>
    callback(null, {
      topics: [{ name: `${project}/topics/${pageToken || "a"}` }],
      nextPageToken: pageToken ? "" : "b",
    }),
  getTopic: (_, callback) => callback({ code: grpc.status.NOT_FOUND, details: "no such topic" }),
});
server.addService(Subscriber.service, {
  streamingPull(call) {
    const message = {
      ...attempts[1].request.messages[0],
      messageId: "m1",
      publishTime: { seconds: 1 },
    };
    call.once("data", () => call.write({ receivedMessages: [{ ackId: "a1", message }] }));
    call.on("end", () => call.end());
  },
  modifyAckDeadline: (_, callback) => callback(null, {}),
  acknowledge({ request }, callback) {
    callback(null, {});
    news.emit("acknowledged", ...request.ackIds);
  },
});

const pubsub = new PubSub({
  apiEndpoint: await listen(server),
  emulatorMode: true,
  projectId: "shop",
  credentials: { client_email: "test@example.invalid", private_key: "unused" },
});
console.log(await pubsub.topic("a").publishMessage({ json: { tea: 2 } }), attempts.length); // -> m1 2
console.log(attempts[1].metadata.get("x-goog-request-params")); // -> [ 'topic=projects%2Fshop%2Ftopics%2Fa' ]
const [topics] = await pubsub.getTopics();
console.log(
  topics.map(({ name }) => name.at(-1)),
  await pubsub.topic("c").exists(),
); // -> [ 'a', 'b' ] [ false ]

const subscription = pubsub.subscription("s", { streamingOptions: { maxStreams: 1 } });
subscription.on("message", (message) => {
  console.log(String(message.data)); // -> {"tea":2}
  message.ack();
});
console.log(await once(news, "acknowledged")); // -> [ 'a1' ]
await subscription.close();
await pubsub.close();
server.forceShutdown();
