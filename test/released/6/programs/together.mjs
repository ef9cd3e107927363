// Runs the programs that need only a server. They share one process because loading the package takes longer than running them.
await import("./client-guide.mjs");
await import("./groupcache-guide.mjs");
await import("./grpc-guide.mjs");
await import("./micro-guide.mjs");
await import("./events-guide.mjs");
await import("./client.mjs");
await import("./broker.mjs");
await import("./cache.mjs");
await import("./resolver.mjs");
