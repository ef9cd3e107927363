// The files that may use the call option `repeatable`. The client sends such a write again although a
// paused member may still execute the first copy, even after later writes were acknowledged.
//
// Each entry has one reason for each use in the file, which says what defeats the late copy. That a
// write is idempotent is not a reason. Neither is `compare.missing`, if the key can be deleted again.

/** These files define the option or pass on the caller's choice. */
export const repeatableImplementation = [
  "src/client/call-options.ts",
  "src/client/connection/caller.ts",
];

export const repeatableWrites = {
  "src/client/kv/swap.ts": ["It compares the mod revision of an existing key that it changes."],
  "src/client/lease/kept-keys.ts": [
    "Each write depends on a lease, which is revoked before the write is acknowledged.",
  ],
  "src/client/lease/lease.ts": ["It revokes a lease whose ID is never used again."],
  "src/client/recipes/queues.ts": [
    "Changes compare the key's revision. A late entry needs a live lease, and its owner removes it.",
  ],
  "src/micro/topics/portal/group-claims.ts": [
    "A claim compares its mod revision, and the floor that advances when the claim is deleted.",
    "Settling compares the mod revision of the existing claim.",
  ],
  "src/micro/topics/portal/group-reader.ts": [
    "Creating a group compares the create revision of a member key, which is deleted with the group.",
  ],
  "src/micro/topics/portal/portal-topics.ts": ["It deletes a message, whose key is never reused."],
  "src/micro/topics/portal/put-message.ts": [
    "The put requires that a marker is missing, which a resend creates on the put's own lease.",
    "The marker never changes, and only the end of its lease deletes it.",
  ],
  "src/micro/topics/portal/retention.ts": [
    "It deletes messages, whose keys are never reused.",
    "It requires a message without a lease, and attaches one.",
  ],
  "src/operations/key-files/store-target.ts": [
    "It compares the mod revision of an existing key that it changes.",
  ],
  "src/operations/mirror/change-writer.ts": [
    "It compares the mod revision of the witness, which changes before the next write.",
    "The rewrite compares the mod revision of the witness.",
  ],
};
