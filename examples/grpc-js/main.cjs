// Starts the server from server.cjs on a free port and calls it.
const { promisify } = require("node:util");
const grpc = require("@grpc/grpc-js");
const { createServer, Stock } = require("./server.cjs");

const server = createServer();
server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), async (error, port) => {
  if (error) throw error;
  const stock = new Stock(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  const token = new grpc.Metadata();
  token.set("token", "secret");

  await new Promise((resolve, reject) => {
    const delivery = stock.deliver(token, (failure) => (failure ? reject(failure) : resolve()));
    delivery.write({ name: "tea", count: 5 });
    delivery.end({ name: "rice", count: 1 });
  });
  const take = promisify(stock.take).bind(stock);
  for (const name of ["tea", "rice"]) {
    await take({ name, count: 2 }, token, { deadline: Date.now() + 60_000 }).catch(({ message }) =>
      console.log(message),
    );
  }
  for await (const { name, count } of stock.list({}, token)) console.log(`${name}: ${count}`);

  stock.close();
  server.tryShutdown(() => {});
});
