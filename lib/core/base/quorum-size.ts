/**
 * Quorums whose size depends on the ring. The settings of a bucket or a call hold a rule such as
 * {@link MAJORITY} in place of R or W, so they remain valid when the ring changes.
 *
 * Invariant: only {@link quorumSize} turns a rule into a number, and that number is used only with the
 * ring that it was computed for.
 */

/**
 * A fixed number of replicas, or one of the rules below. A rule fits in a byte and exceeds every
 * replication factor, so a request would fail safely if its rule were mistaken for a count.
 */
export type Quorum = number;

export const MAJORITY: Quorum = 254;
export const ALL_REPLICAS: Quorum = 255;

/** The `quorumRule` of a message whose quorum is a fixed number. */
export const NO_RULE = 0;

export function isRule(quorum: Quorum): boolean {
  return quorum >= MAJORITY;
}

/**
 * Returns the number of responses that a quorum needs.
 *
 * @param replicaCount The number of the key's replicas in the ring, or in the zone of a local quorum.
 */
export function quorumSize(quorum: Quorum, replicaCount: number): number {
  if (!isRule(quorum)) return quorum;
  return quorum === MAJORITY ? (replicaCount >> 1) + 1 : Math.max(1, replicaCount);
}
