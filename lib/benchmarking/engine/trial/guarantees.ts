/** Checks Ringlet's own guarantees after a module's run, by the rule with which `explain` finds stale reads. */
import {
  contentOf,
  hostOf,
  isAcknowledged,
  mergeRecords,
  missedWriteOf,
  mustSee,
  type RequestHistory,
} from '../../../../workers/internal.ts';
import type { Cluster } from '../../../index.ts';
import { describeKey, type TimedEvent } from '../../../sim/internal.ts';

const EXPECTED_STOPS = ['killed', 'wiped', 'removed', 'has left'];

/** Resolves to the first guarantee that is broken, or to `null`. Call it once the replicas have converged. */
export async function brokenGuaranteeOf(
  cluster: Cluster,
  history: RequestHistory,
  events: readonly TimedEvent[],
): Promise<string | null> {
  for (const event of events) {
    if (event.type === 'down' && !EXPECTED_STOPS.includes(event.reason))
      return `Node ${event.node} stopped without an injected fault: ${event.reason}`;
  }
  // The user has asked for faults that may destroy acknowledged writes.
  const isLossy = ({ type, ...rest }: TimedEvent): boolean =>
    type === 'wipe' || ('reason' in rest && rest.reason === 'removed');
  if (events.some(isLossy)) return null;
  const host = hostOf(cluster);
  const nodes = host.nodes.filter(({ address }) => host.isUp(address));
  for (const [key, requests] of [...history.byKey]) {
    for (const read of requests.filter(({ type }) => type === 'read')) {
      const write = missedWriteOf(read, requests);
      if (write !== undefined && mustSee(read, write))
        return `A read of ${describeKey(key)} missed an acknowledged write, although their strict quorums overlap.`;
    }
    const partition = requests.find(isAcknowledged)?.quorum?.partition;
    if (partition === undefined) continue;
    const [startMs, earlier] = [Date.now(), [...requests]];
    const stored = await Promise.all(
      nodes.map(({ address }) => host.readRecord(address, partition, key)),
    );
    const records = stored.filter((record) => record instanceof Uint8Array);
    const merged = contentOf(records.length === 0 ? null : records.reduce(mergeRecords));
    if (
      missedWriteOf({ startMs, endMs: Date.now(), siblings: null, vector: [], ...merged }, earlier)
    )
      return `An acknowledged write of ${describeKey(key)} was lost: no replica has it after the run.`;
  }
  return null;
}
