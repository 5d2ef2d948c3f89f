/** Mutants of index paths that lead through arrays, and of the rebuild of earlier indexes. */
import { detectedIn, type Mutant } from '../mutant.ts';

const paths = 'lib/maps/contract/format/field-paths.ts';
const definitions = 'lib/maps/contract/format/map-index.ts';
const inUnit = detectedIn('unit/map/field-paths');
const inUpgrade = detectedIn('threads/files/index-upgrade');

export const arrayPathMutants: readonly Mutant[] = [
  inUnit(
    'path-pairs-elements',
    'a compound index pairs the fields of different elements',
    'same element',
    [paths, 'field.path.slice(0, field.start)', 'at'],
  ),
  inUpgrade(
    'earlier-index-counts-as-complete',
    'an index of 0.11.0 is not rebuilt',
    'a directory of',
    [definitions, 'if (outdated.length === 0) return stored;', 'return stored;'],
  ),
];
