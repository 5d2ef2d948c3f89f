/** Translates a plan into the cache settings of a sequencer. */
import type { SequencerEnvironment } from '../../../lib/maps/sequencer/sequencer-parts.ts';
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';

/** This timeout is short enough for an overflowing cache to be released during a run. */
const IDLE_MS = 200;

export function itemCacheOf({
  itemCacheBytes: bytesMax = 2 ** 25,
}: Plan): Pick<SequencerEnvironment, 'readCache' | 'itemCache'> {
  return { readCache: bytesMax > 0, itemCache: { bytesMax, idleMs: IDLE_MS } };
}
