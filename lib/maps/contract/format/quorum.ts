/**
 * The majority quorums of maps. Any two majorities of a key's replica nodes have a node in common.
 */

import { show } from '../../../core/base/check.ts';
import { MAJORITY } from '../../../core/base/quorum-size.ts';
import type { Replication } from '../../../core/config/replication.ts';
import { RingletError } from '../../../core/errors.ts';

/** Returns strict majority quorums for reads and writes. They remain valid when the ring changes. */
export function majorityOf({ n }: Pick<Replication, 'n'>): Replication {
  return { n, r: MAJORITY, w: MAJORITY, pr: 0, pw: 0, dw: MAJORITY, strict: true };
}

/** @throws {RingletError} RINGLET_OPTION_UNKNOWN if the options of a map try to set its quorums */
export function rejectQuorums(options: unknown): void {
  const name = ['replication', 'local'].find((each) => Object.hasOwn(Object(options), each));
  if (name === undefined) return;
  throw new RingletError('RINGLET_OPTION_UNKNOWN', `Unknown map option ${show(name)}`, {
    advice:
      'A map always uses a majority of all replicas. For local or other quorums, use a bucket.',
  });
}
