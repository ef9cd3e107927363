// Assembles the image's files: the executable, and the parts of this Debian system that it needs. The
// Dockerfile's build stage runs it, and so does the build without a base image.
//
//     node deploy/image/root-filesystem.mjs PACKAGE_DIRECTORY NEW_DIRECTORY
//
// To build without a base image, run `npm run package`, pass dist/package and STAGE/rootfs to this
// script, and give `--build-context build=STAGE` to Buildah.

import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { addonOf, addons } from "../../tools/package/assets.mjs";
import { fail } from "../../tools/support.mjs";

/** `flock` locks a data directory against other containers, and `getent` looks up host names. */
const programs = ["/usr/bin/flock", "/usr/bin/getent"];
const certificates = "/etc/ssl/certs/ca-certificates.crt";
const settings = {
  "/etc/passwd": "root:x:0:0::/:/sbin/nologin\nportal:x:65532:65532::/:/sbin/nologin\n",
  "/etc/group": "root:x:0:\nportal:x:65532:\n",
  "/etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
};
/** Any uid may write to these. A new Docker volume takes the mode of the directory that it covers. */
const openDirectories = ["/tmp", "/var/lib/portal", "/var/lib/etcd"];

const [packaged, target] = process.argv.slice(2);
if (target === undefined) fail("usage: root-filesystem.mjs PACKAGE_DIRECTORY NEW_DIRECTORY");
if (existsSync(target)) fail(`${target} exists already. Name a new directory.`);
for (const path of [...programs, certificates, "/usr/bin/dpkg-query"]) {
  if (!existsSync(path))
    fail(`${path} is missing. Build on Debian, with the package ca-certificates installed.`);
}
process.umask(0o022);

const portal = join(packaged, "bin/portal");
write("/usr/local/bin/portal", readFileSync(portal), 0o755);
for (const name of ["etcd", "etcdctl", "etcdutl"])
  symlinkSync("portal", join(target, "usr/local/bin", name));
for (const name of addons) write(`/usr/local/lib/portal/${name}.node`, readFileSync(addonOf(name)));
for (const name of readdirSync(join(packaged, "share/doc/portal")))
  write(`/usr/share/doc/portal/${name}`, readFileSync(join(packaged, "share/doc/portal", name)));

const libraries = new Set([portal, ...programs, ...addons.map(addonOf)].flatMap(librariesOf));
for (const path of [...programs, ...libraries]) write(path, readFileSync(path), 0o755);
write(certificates, readFileSync(certificates));
write("/etc/os-release", readFileSync("/etc/os-release"));
// Vulnerability scanners read status.d to learn the packages of an image that has no dpkg.
for (const name of new Set(["ca-certificates", ...[...programs, ...libraries].map(packageOf)])) {
  write(`/var/lib/dpkg/status.d/${name}`, execFileSync("dpkg-query", ["--status", name]));
  write(`/usr/share/doc/${name}/copyright`, readFileSync(`/usr/share/doc/${name}/copyright`));
}

for (const [path, text] of Object.entries(settings)) write(path, text);
for (const path of openDirectories) {
  mkdirSync(join(target, path), { recursive: true });
  chmodSync(join(target, path), 0o1777);
}

function write(path, content, mode = 0o644) {
  mkdirSync(dirname(join(target, path)), { recursive: true });
  writeFileSync(join(target, path), content, { mode });
}

function librariesOf(path) {
  const listing = execFileSync("ldd", [path], { encoding: "utf8" });
  if (listing.includes("not found")) fail(`${path} lacks a library:\n${listing}`);
  return listing.match(/\/\S+(?= \(0x)/g) ?? [];
}

/** Returns the Debian package that owns a file, which dpkg may list with or without /usr. */
function packageOf(path) {
  const real = realpathSync(path);
  const words = ["--search", real, real.replace(/^\/usr/, "")];
  const [, name] = /^([\w.+-]+)(?::\w+)?: /m.exec(spawnSync("dpkg-query", words).stdout) ?? [];
  return name ?? fail(`no Debian package owns ${basename(path)}`);
}
