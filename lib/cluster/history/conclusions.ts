/**
 * Says what went wrong with a key: stale reads, siblings, writes that were lost to last-writer-wins, and
 * failed requests.
 *
 * Invariant: a conclusion names a fault only if the recorded messages or replies link it to the result
 * (`obstacles.ts`). Any other cause is called unknown.
 */
import { lostToLaterWriter, siblings } from './conflicts.ts';
import type { Conclusion, KeyEvidence } from './evidence.ts';
import { failure } from './failures.ts';
import { staleRead } from './stale-reads.ts';

/** Returns the conclusions in the order of their subjects. Of several equal findings, the latest remains. */
export function conclusionsOf(evidence: KeyEvidence): Conclusion[] {
  const all = evidence.requests.flatMap((request) =>
    [staleRead, siblings, lostToLaterWriter, failure].flatMap(
      (find) => find(request, evidence) ?? [],
    ),
  );
  const causesOf = ({ kind, requests }: Conclusion): string =>
    `${kind} ${requests[0]!.caller} ${requests.slice(kind === 'stale-read' || kind === 'siblings' ? 1 : 0).map(({ number }) => number)}`;
  const latest = new Map(all.map((one) => [causesOf(one), one]));
  return all.filter((one) => latest.get(causesOf(one)) === one);
}
