// The fixtures of the backup and restore tests: the programs, the app in restore/, and an S3 server.
import { cpSync } from "node:fs";
import { join } from "node:path";
import { beforeAll } from "vitest";
import { needPackages } from "../../tools/debian-packages.mjs";
import { useDataCentre } from "./cluster/use-data-centre.mjs";
import { condaPrograms } from "./conda.mjs";
import { packagesFor } from "./packages.mjs";

/** The directory in which an agent stores the kept data of its apps. */
export const kept = "/var/lib/portal-agent/kept";

/** The variables with which a server reaches the S3 server of `useBackupCentre`. */
export const credentials =
  "AWS_ENDPOINT_URL=http://pebble:8333 AWS_ACCESS_KEY_ID=TESTKEY AWS_SECRET_ACCESS_KEY=test/secret";

/**
 * Like `useDataCentre`, but the servers have restic and sqlite3, and find the app from the directory
 * `app` in /shared/shop. With `hasS3`, SeaweedFS runs on `outside`.
 */
export function useBackupCentre(folder, { app = "restore", hasS3 = false } = {}) {
  beforeAll(() => {
    needPackages(packagesFor.backups);
    cpSync(join(import.meta.dirname, app), join(folder, "shared/shop"), { recursive: true });
    if (hasS3) cpSync(seaweedFs(), join(folder, "shared/weed"), { dereference: true });
  });
  const centre = useDataCentre(folder);
  if (hasS3) beforeAll(() => startS3(centre.machines.outside));
  return centre;
}

/** Returns the key that `portal setup --backup` has printed. */
export function backupKeyIn(output) {
  return /restored:\s+(\w+)/.exec(output)[1];
}

/** Installs SeaweedFS, and returns the path of its program. */
export function seaweedFs() {
  return join(condaPrograms({ seaweedfs: "4.18" }), "weed");
}

function startS3({ sh }) {
  const keys = { accessKey: "TESTKEY", secretKey: "test/secret" };
  const identities = [{ name: "test", credentials: [keys], actions: ["Admin"] }];
  sh(`mkdir /srv/weed; echo '${JSON.stringify({ identities })}' > /srv/s3.json
    systemd-run --unit s3 /shared/weed -logtostderr server -dir=/srv/weed -ip=127.0.0.1 -ip.bind=0.0.0.0 \
      -master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=50 -volume.minFreeSpace=0 \
      -s3 -s3.config=/srv/s3.json -s3.port.iceberg=0`);
}
