// The global setup of the deployment tests. A test file that runs alone installs its own Debian
// packages. The machines mount overlays on the host's /usr and /etc, however, which apt must not
// change under them. A run of several files therefore installs all packages first.
import { needPackages } from "../../tools/debian-packages.mjs";
import { packagesFor } from "./packages.mjs";

export default function setup(project) {
  const files = project.vitest.state.getPaths().filter((path) => project.matchesTestGlob(path));
  if (files.length > 1) needPackages(Object.assign({}, ...Object.values(packagesFor)));
}
