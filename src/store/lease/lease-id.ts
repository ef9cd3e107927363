// Generates ids for leases that clients grant without one. The id is chosen before the grant is
// proposed, so all members apply the same id.
//
// An id consists of 16 bits of the member id, 40 bits of wall-clock milliseconds and an 8-bit
// counter that carries into the time. Ids are unique as long as a member generates fewer than 256
// per millisecond on average and its clock is not set back across a restart.

const bits63 = (1n << 63n) - 1n;

export class LeaseIdGenerator {
  readonly #prefix: bigint;
  #next: bigint;

  constructor(memberId: bigint, wallNowMs: number) {
    this.#prefix = (memberId & 0xffffn) << 48n;
    this.#next = BigInt(Math.floor(wallNowMs)) << 8n;
  }

  /** Returns the next id, which is always positive. */
  next(): bigint {
    this.#next++;
    const id = (this.#prefix | (this.#next & 0xffff_ffff_ffffn)) & bits63;
    return id === 0n ? this.next() : id;
  }
}
