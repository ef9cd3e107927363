// The web server that the scheduler's tour deploys. It only has to listen on the assigned port.
//
//   portal worker deploy web examples/app --port 8080 --check /health -- node server.js
import { createServer } from "node:http";
import { version } from "./version.js";

createServer((request, response) => {
  response.end(request.url === "/health" ? "ok\n" : `hello from version ${version}\n`);
}).listen(Number(process.env.PORT), "127.0.0.1");
