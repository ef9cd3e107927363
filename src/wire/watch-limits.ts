// The reason with which members and proxies cancel a watcher that allows no fragments when a
// revision does not fit one response.
//
// The cancellation also carries `compact_revision`, set to the next revision. etcd's Go client
// reports a cancellation without it as a normal end, so Kubernetes and similar callers would resume
// at the same revision forever. With it they list the keys again, which is the correct recovery.

export function tooLargeRevisionText(revision: number, maxBytes: number): string {
  return (
    `portal: the events of revision ${revision} do not fit a watch response of at most ${maxBytes} bytes: ` +
    "watch with the fragment option, or read the keys again and watch from a later revision"
  );
}
