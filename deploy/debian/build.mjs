// `npm run package:deb` builds a Debian package for this machine's architecture, and prints its path.
//
//     --from DIRECTORY     The output of `npm run package`. By default, that command runs first.
//     --out DIRECTORY      The default is dist.
//     --revision NUMBER    The Debian revision, 1 by default. Raise it to ship a rebuild as an upgrade.
//     --compress TYPE      A compressor that dpkg-deb knows. The default is xz.
//
// DEBFULLNAME and DEBEMAIL name the maintainer. The package shares no path with etcd's packages, so
// the commands with etcd's names are in /usr/lib/portal/bin.

import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { fail, root } from "../../tools/support.mjs";

const usage =
  "Usage: npm run package:deb [-- --from DIRECTORY --out DIRECTORY --revision NUMBER --compress TYPE]";
const options = readOptions();
if (spawnSync("dpkg-deb", ["--version"]).status !== 0)
  fail("Cannot build the package: dpkg-deb is not installed. Run this on Debian or Ubuntu.");

const from = resolve(options.from ?? packageExecutable());
if (!existsSync(join(from, "bin/portal")))
  fail(`Cannot build the package: ${from} has no bin/portal. Run \`npm run package\` first.`);

const packaged = (name) => readFileSync(join(from, name));
const own = (name) => readFileSync(join(root, "deploy/debian", name));
const executable = packaged("bin/portal");
const conffile = "etc/default/portal";
const needrestart = "etc/needrestart/conf.d/portal.conf";
const units = readdirSync(join(root, "deploy/debian")).filter((name) =>
  /\.(service|timer)$/.test(name),
);
const files = {
  "usr/bin/portal": executable,
  ...Object.fromEntries(units.map((name) => [`usr/lib/systemd/system/${name}`, own(name)])),
  "usr/lib/systemd/system/system.slice.d/10-portal.conf": own("system-slice.conf"),
  [conffile]: own("portal.default"),
  [needrestart]: own("needrestart.conf"),
  "usr/share/man/man1/portal.1.gz": gzipSync(packaged("share/man/man1/portal.1"), { level: 9 }),
  "usr/share/bash-completion/completions/portal": packaged(
    "share/bash-completion/completions/portal",
  ),
  "usr/share/zsh/vendor-completions/_portal": packaged("share/zsh/site-functions/_portal"),
  "usr/share/doc/portal/sbom.cdx.json": packaged("share/doc/portal/sbom.cdx.json"),
  "usr/share/doc/portal/copyright": ["LICENSE", "THIRD-PARTY-LICENSES"]
    .map((name) => packaged(`share/doc/portal/${name}`))
    .join("\n"),
};
const version = `${upstreamVersion()}-${options.revision}`;
const architecture = execFileSync("dpkg", ["--print-architecture"], { encoding: "utf8" }).trim();
const path = resolve(options.out, `portal_${version}_${architecture}.deb`);

// The modes in the package must not depend on the builder's umask.
process.umask(0o022);
const folder = mkdtempSync(join(tmpdir(), "portal-deb-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
const tree = join(folder, "tree");
for (const [name, content] of Object.entries(files))
  writeFileSync(place(name), content, { mode: content === executable ? 0o755 : 0o644 });
for (const name of ["etcd", "etcdctl", "etcdutl"])
  symlinkSync("../../../bin/portal", place(`usr/lib/portal/bin/${name}`));
for (const name of ["postinst", "prerm", "postrm"])
  writeFileSync(place(`DEBIAN/${name}`), own(name), { mode: 0o755 });
writeFileSync(place("DEBIAN/conffiles"), `/${conffile}\n/${needrestart}\n`);
writeFileSync(place("DEBIAN/md5sums"), checksums());
writeFileSync(place("DEBIAN/control"), control());

mkdirSync(dirname(path), { recursive: true });
const words = ["--root-owner-group", `-Z${options.compress}`, "--build", tree, path];
const { status, stderr } = spawnSync("dpkg-deb", words, { encoding: "utf8" });
if (status !== 0) fail(`Cannot build the package: ${stderr.trim()}`);
process.stdout.write(`${path}\n`);

function readOptions() {
  const text = (value) => ({ type: "string", default: value });
  const known = {
    from: { type: "string" },
    out: text(join(root, "dist")),
    revision: text("1"),
    compress: text("xz"),
  };
  try {
    const { values } = parseArgs({ options: known });
    if (/^\d[\da-z.+~]*$/i.test(values.revision)) return values;
    throw new Error(`--revision ${JSON.stringify(values.revision)} is not a Debian revision`);
  } catch (error) {
    return fail(`${error.message}\n${usage}`);
  }
}

function packageExecutable() {
  // Standard output is reserved for the package's path.
  const { status } = spawnSync(process.execPath, [join(root, "tools/package.mjs")], {
    stdio: ["ignore", 2, 2],
  });
  if (status !== 0) process.exit(1);
  return join(root, "dist/package");
}

/** Returns the executable's version. A tilde makes dpkg sort a prerelease before its release. */
function upstreamVersion() {
  const output = execFileSync(join(from, "bin/portal"), ["version"], { encoding: "utf8" });
  return /version: (\S+)/.exec(output)[1].replaceAll("-", "~");
}

function place(name) {
  mkdirSync(dirname(join(tree, name)), { recursive: true });
  return join(tree, name);
}

function checksums() {
  return Object.entries(files)
    .filter(([name]) => !name.startsWith("etc/"))
    .map(([name, content]) => `${createHash("md5").update(content).digest("hex")}  ${name}\n`)
    .join("");
}

/**
 * Returns the libraries that the executable needs. It is searched as a whole, because dpkg-shlibdeps
 * would miss the addons that are embedded in it.
 */
function libraries() {
  const text = executable.toString("latin1");
  const minors = [...text.matchAll(/\0GLIBC_2\.(\d+)/g)].map((match) => Number(match[1]));
  const atomic = text.includes("\0libatomic.so.1\0") ? ["libatomic1"] : [];
  return [`libc6 (>= 2.${Math.max(17, ...minors)})`, "libgcc-s1", "libstdc++6", ...atomic];
}

function control() {
  const { DEBFULLNAME = "Portal maintainers", DEBEMAIL = "root@localhost" } = process.env;
  const bytes = Object.values(files).reduce((sum, content) => sum + content.length, 0);
  return `Package: portal
Version: ${version}
Architecture: ${architecture}
Maintainer: ${DEBFULLNAME} <${DEBEMAIL}>
Installed-Size: ${Math.ceil(bytes / 1024)}
Depends: ${["init-system-helpers (>= 1.54~)", "passwd", ...libraries()].join(", ")}
Suggests: caddy, restic, sqlite3
Section: database
Priority: optional
Description: replicated key-value store that speaks the etcd v3 API
 This package contains the server, the command-line client, the scheduler and
 the dashboard in one executable, and a systemd unit that runs a member. It
 can be installed beside etcd. "portal setup" enables further units that run
 production sites.
`;
}
