// Entry point of the forwarder process, which the agent starts. The options are in the environment,
// because other users can read a command line and the site socket's name is secret.

import { Forwarder } from "./forwarder/forwarder.ts";

const options = process.env.PORTAL_FORWARDER;
// The control socket must be private from the moment at which it is created.
process.umask(0o077);
if (options !== undefined) {
  const forwarder = new Forwarder(JSON.parse(options));
  process.on("SIGTERM", () => forwarder.stop());
  void forwarder.run().then(() => process.exit(0));
}
