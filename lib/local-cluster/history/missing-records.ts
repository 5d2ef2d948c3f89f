/** Says what the history of a key lacks, so that a reader knows what the conclusions cannot show. */
import { type KeyHistory, labelOf, RECENT_COUNT_MAX } from '../../cluster/internal.ts';
import type { TimedEvent } from '../../simulator/internal.ts';

/** A log that drops a request may drop others for the rest of that second. */
const GAP_MS_MAX = 1000;

export function missingRecordsOf(
  { requests, inFlight, gaps, mayBeForgotten }: KeyHistory,
  kind: 'map' | 'bucket',
  events: readonly TimedEvent[],
): string[] {
  const notes: string[] = [];
  const [first, last] = [requests[0], requests.at(-1)];
  for (const { type, fromMs, lastMs } of gaps) {
    const before = requests.findLast(({ endMs }) => endMs <= fromMs);
    const after = requests.find(({ startMs }) => startMs >= lastMs + GAP_MS_MAX);
    const time = `${before ? ` after ${labelOf(before)}` : ''}${before && after ? ' and' : ''}${after ? ` before ${labelOf(after)}` : ''}`;
    notes.push(
      `The history is incomplete: it dropped some ${type}s of this ${kind}${time}, because the request rate exceeded its limit.`,
    );
  }
  if (first !== undefined && first.number > 1)
    notes.push(
      `Only requests ${first.number} to ${last!.number} are still recorded, so nothing is known about earlier ones.`,
    );
  else if (mayBeForgotten)
    notes.push(
      'The history has discarded its least recently used keys, so earlier requests of this key may be missing.',
    );
  else {
    const read = readOfUnrecordedWrite([...requests, ...inFlight]);
    if (read !== undefined)
      notes.push(`The write whose value ${labelOf(read)} returned is not recorded.`);
  }
  if (events.some(({ type }) => type === 'failover'))
    notes.push('The requests before the last failover are no longer recorded.');
  if (events.length >= RECENT_COUNT_MAX)
    notes.push(
      `Only the last ${RECENT_COUNT_MAX} events are recorded, so earlier faults are unknown.`,
    );
  if (inFlight.length > 0) notes.push('Requests that are still in flight are not shown.');
  return notes;
}

function readOfUnrecordedWrite(
  requests: KeyHistory['requests'],
): KeyHistory['requests'][number] | undefined {
  const written = requests.flatMap(({ type, siblings, error }) =>
    type === 'write' && error?.definite !== true ? (siblings ?? []) : [],
  );
  // A write whose dot is unknown can be the origin of any version.
  if (written.some(({ counter }) => counter === 0)) return undefined;
  return requests.findLast(
    ({ type, siblings }) =>
      type === 'read' &&
      siblings?.some(
        ({ actor, counter }) =>
          !written.some((one) => one.actor === actor && one.counter === counter),
      ),
  );
}
