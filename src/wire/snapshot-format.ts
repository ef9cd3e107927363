// How a client asks Maintenance.Snapshot for an archive of the database's own files: by metadata, which a server that
// has no archives ignores. The first bytes of the answer tell which it is.

export const archiveMetadata = { name: "portal-snapshot-format", value: "archive" } as const;
