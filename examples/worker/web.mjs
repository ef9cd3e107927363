// A web server as a worker. It reports readiness once it is listening, and finishes requests in
// flight before it exits.
//
//   node examples/worker/web.mjs            listens on $PORT (default 8080; 0 picks a free port)
import { createServer } from "node:http";
import { worker } from "portal-kv/worker";

const server = createServer((_request, response) => {
  response.end(`hello from ${worker.name}/${worker.slot}\n`);
});

server.listen(Number(process.env.PORT ?? 8080), "127.0.0.1", () => {
  console.log(`listening on http://127.0.0.1:${server.address().port}`);
  worker.ready();
});

worker.onStopping(() => {
  return new Promise((resolve) => server.close(resolve));
});
