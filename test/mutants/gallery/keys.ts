/** Mutants of numbers and tuples as keys, of folded and partial indexes, and of filters. */
import { detectedIn, type Mutant } from '../mutant.ts';

const mutant = detectedIn('stores/cluster');
const slow = (title: string): string => `${title} [slow]`;
const entries = 'lib/maps/contract/format/entry-keys.ts';

export const keyMutants: readonly Mutant[] = [
  mutant(
    'clear-deletes-keys-of-other-types',
    'a clear with bounds deletes the keys of another type that sort between them',
    'a clear deletes nothing if its bounds do not suit the keys',
    ['lib/maps/api/bulk/clear.ts', 'target.format.checkComparable(row.key);'],
  ),
  mutant(
    'bound-includes-its-leading-parts',
    '`gt` includes the keys that start with its parts',
    slow('agree with SQLite'),
    ['lib/maps/api/format/key-bounds.ts', "name === 'gt' ? span.to : span.from", 'span.from'],
  ),
  mutant(
    'partial-index-omits-missing-fields',
    'a `null` in `where` does not match a missing field',
    slow('agree with SQLite'),
    [entries, '(field ?? null) !== required', 'field !== required'],
  ),
  mutant(
    'conditions-keep-their-case',
    'a query of a folded index does not fold its conditions',
    slow('agree with SQLite'),
    [entries, "if (typeof value !== 'string') return encoded;", 'return encoded;'],
  ),
  mutant(
    'filter-ignores-offset',
    'a filtered listing skips no matches',
    slow('keeps the rest of the offset'),
    ['lib/maps/api/calls/item-filter.ts', 'if (this.offset === 0) return item;', 'return item;'],
  ),
];
