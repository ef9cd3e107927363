// Preloaded into each program. At exit, it prints which library carried the calls. Only grpc-js
// uses Node's http2 module.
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
