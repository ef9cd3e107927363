// A worker that prints a greeting every second until it is stopped. Run it directly, or as three
// instances under an agent:
//
//   node examples/worker/hello.mjs
//   portal worker create demo --count 3 -- node examples/worker/hello.mjs
import { worker } from "portal-kv/worker";

const me = `${worker.name}/${worker.slot}`;
let count = 0;

function sayHello() {
  console.log(`${worker.configuration.get("GREETING", "hello")} from ${me}, ${++count}`);
}

worker.heartbeat(); // the agent restarts the worker if it hangs
worker.onStopping(() => console.log(`goodbye from ${me}`));
setInterval(sayHello, 1_000);
sayHello();
worker.ready();
