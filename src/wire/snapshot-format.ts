// The metadata with which a client asks Maintenance.Snapshot for an archive of the storage engine's
// own files. A server that does not support archives ignores it, so the client detects the format
// from the first bytes of the response.

export const archiveMetadata = { name: "portal-snapshot-format", value: "archive" } as const;
