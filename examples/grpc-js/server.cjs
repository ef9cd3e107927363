// An inventory server written for grpc-js. docs/libraries/grpc-js.md migrates it to Portal.
const grpc = require("@grpc/grpc-js");
const { loadSync } = require("@grpc/proto-loader");

const { Stock } = grpc.loadPackageDefinition(
  loadSync(`${__dirname}/stock.proto`, { defaults: true }),
).example;

/** Rejects calls that lack the token. */
function guard(_method, call) {
  const onReceiveMetadata = (metadata, next) => {
    if (metadata.get("token")[0] === "secret") next(metadata);
    else call.sendStatus({ code: grpc.status.UNAUTHENTICATED, details: "no token" });
  };
  return new grpc.ServerInterceptingCall(call, { start: (next) => next({ onReceiveMetadata }) });
}

function createServer() {
  const counts = new Map();
  const server = new grpc.Server({ interceptors: [guard] });
  server.addService(Stock.service, {
    deliver(call, callback) {
      console.log(`delivery from ${call.metadata.get("user-agent")}`);
      call.on("data", ({ name, count }) => counts.set(name, (counts.get(name) ?? 0) + count));
      call.on("end", () => callback(null, {}));
    },
    take({ request: { name, count } }, callback) {
      const left = (counts.get(name) ?? 0) - count;
      if (left < 0)
        return callback({ code: grpc.status.FAILED_PRECONDITION, details: `not enough ${name}` });
      counts.set(name, left);
      callback(null, { name, count: left });
    },
    list(call) {
      for (const [name, count] of counts) call.write({ name, count });
      call.end();
    },
  });
  return server;
}

module.exports = { createServer, Stock };
