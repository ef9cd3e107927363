/**
 * Signals that the cluster has removed this member. The member must stop, and its data can no
 * longer be used to rejoin.
 */
export class MemberRemovedError extends Error {
  override readonly name = "MemberRemovedError";

  constructor() {
    super("the member has been permanently removed from the cluster");
  }
}
