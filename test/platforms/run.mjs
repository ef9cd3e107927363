// Runs Portal on platforms other than Node on Linux x64. Each part installs what it needs. See
// docs/platforms.md.
//
//     npm run test:platforms [-- [--download] PART ...]
import { runParts } from "../support/run-parts.mjs";

const parts = {
  wine: () => import("./wine.mjs"),
  bundlers: () => import("./bundlers.mjs"),
  "test-runners": () => import("./test-runners.mjs"),
  bare: () => import("./bare.mjs"),
  bun: async () => (await import("./runtimes.mjs")).bun,
  deno: async () => (await import("./runtimes.mjs")).deno,
  arm64: async () => (await import("./runtimes.mjs")).arm64,
};

await runParts("platforms", parts, { removesEarly: true });
