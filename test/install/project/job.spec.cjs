// Runs the smoke test under Jest, which has its own module loader.
const job = require("./job.cjs");

test("put, get and watch work under Jest", async () => {
  expect(await job(require("portal-kv"))).toBe("got hello, saw hello");
}, 120_000);
