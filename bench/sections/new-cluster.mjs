// Measures the first 15 s of three new members under the load of paced.mjs, while Node.js still
// compiles their code. The servers run in turn, and each round starts a new cluster.
import { measurePhase, openWorkload } from "./paced.mjs";

export { setUp } from "./paced.mjs";
export const title = "A new cluster";

export async function run({ start, scaled, record }) {
  const store = await start({ size: 3 });
  const { write, checkEvents } = await openWorkload(store);
  record("First 15 s", await measurePhase(store, write, 100, scaled(15_000)));
  await checkEvents();
}
