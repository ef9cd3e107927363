// The Debian packages that the deployment tests need, in the form that `needPackages` takes.

const machine = { runc: "runc", systemd: "/usr/lib/systemd/systemd" };
const curl = { curl: "/usr/bin/curl" };
const ip = { iproute2: "ip" };
const openssl = { openssl: "/usr/bin/openssl" };
const pgrep = { procps: "/usr/bin/pgrep" };
const pip = { "python3-pip": "/usr/bin/pip3" };
const caddyDependencies = { "libnss3-tools": "certutil", "media-types": "/etc/mime.types" };
const containers = {
  buildah: "buildah",
  runc: "runc",
  "ca-certificates": "/etc/ssl/certs/ca-certificates.crt",
  ...ip,
  ...openssl,
};
const certificateAuthority = { pebble: "pebble", ...openssl, ...ip };

export const packagesFor = {
  machine,
  server: {
    ...machine,
    ...caddyDependencies,
    ...curl,
    ...pgrep,
    e2fsprogs: "/usr/sbin/mkfs.ext4",
    "xz-utils": "/usr/bin/xz",
  },
  backups: { restic: "/usr/bin/restic", sqlite3: "/usr/bin/sqlite3" },
  debian13: { mmdebstrap: "mmdebstrap" },
  virtualMachine: { "qemu-system-x86": "qemu-system-x86_64", e2fsprogs: "/usr/sbin/mkfs.ext4" },
  dataCentre: certificateAuthority,
  site: {
    ...machine,
    ...caddyDependencies,
    ...certificateAuthority,
    ...curl,
    ...pip,
    "python3-venv": "/var/lib/dpkg/info/python3-venv.list",
    "g++": "g++",
    make: "make",
  },
  programs: {
    ...machine,
    ...caddyDependencies,
    ...pgrep,
    ...pip,
    "python3-venv": "/var/lib/dpkg/info/python3-venv.list",
  },
  django: {
    ...pip,
    "postgresql-client": "/usr/bin/pg_dump",
    // PostgreSQL's server is only unpacked, so that none starts on the real machine. It needs this.
    libxml2: "/usr/share/doc/libxml2",
  },
  s3: { ...ip, ...openssl, bubblewrap: "bwrap" },
  engine: { ...containers, ...curl, "dnsmasq-base": "dnsmasq" },
  node: {
    ...containers,
    catatonit: "catatonit",
    conntrack: "conntrack",
    "containernetworking-plugins": "/usr/lib/cni/bridge",
    iptables: "iptables",
  },
  kubeadm: { ...curl, ...pgrep },
};
