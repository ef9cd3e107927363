// Loaded before each program: says at its end who has carried the calls. Only grpc-js uses Node's HTTP/2.
const http2 = require("node:http2");

let library = "the layer";
for (const name of ["connect", "createServer"]) {
  const original = http2[name];
  http2[name] = (...args) => {
    library = "grpc-js";
    return original(...args);
  };
}
process.on("exit", () => console.log(`by ${library}`));
