// Helpers that the programs share: one binds a server to a free loopback port, and one loads
// counter.proto.
const { promisify } = require("node:util");
const grpc = require("@grpc/grpc-js");

exports.listen = async (server) => {
  const insecure = grpc.ServerCredentials.createInsecure();
  return `127.0.0.1:${await promisify(server.bindAsync).call(server, "127.0.0.1:0", insecure)}`;
};

exports.loadCounter = () =>
  require("@grpc/proto-loader").loadSync("counter.proto", { defaults: true });
