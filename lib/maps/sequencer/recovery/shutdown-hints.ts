/**
 * Saves the cached counts and the maps with expiring items at a clean shutdown, for the next process. These hints are stored
 * with the exact ranges of indexes, and are void whenever those are (`entry-tracker.ts`).
 *
 * Invariant: a hint only saves a scan. A process that has none, or does not know their format, scans instead.
 */
import type { CountCache, SavedCount } from '../cache/count-cache.ts';
import type { ExpiringItems, SavedExpiring } from '../tracking/expiring-items.ts';

interface SavedHints {
  readonly format: number;
  readonly counts: readonly SavedCount[];
  readonly expiring: SavedExpiring;
}

export interface HintedParts {
  readonly counts: Pick<CountCache, 'save' | 'load'>;
  readonly expiring: Pick<ExpiringItems, 'save' | 'load'>;
}

const FORMAT = 1;
/** The limit on the JSON of each list. Long keys and names could otherwise exceed the size of a record. */
const LENGTH_MAX = 16 * 1024;

export function saveHints({ counts, expiring }: HintedParts): SavedHints {
  const { maps, rangesWithout } = expiring.save();
  return {
    format: FORMAT,
    counts: lastOf(counts.save()),
    expiring: {
      maps: JSON.stringify(maps).length <= LENGTH_MAX ? maps : null,
      rangesWithout: lastOf(rangesWithout),
    },
  };
}

export function loadHints({ counts, expiring }: HintedParts, given: unknown): void {
  const saved = given as SavedHints | undefined;
  if (saved?.format !== FORMAT) return;
  counts.load(saved.counts);
  expiring.load(saved.expiring);
}

/** Returns as many of the last entries as fit. */
function lastOf<Entry>(entries: readonly Entry[]): readonly Entry[] {
  let length = 0;
  const last = entries.findLastIndex((entry) => {
    length += JSON.stringify(entry).length;
    return length > LENGTH_MAX;
  });
  return entries.slice(last + 1);
}
