/** Applications store version strings, so their format must not change. */
import { fc, testProp } from '@fast-check/ava';
import { versionOf } from '../../../lib/maps/api/format/item-version.ts';
import '../../helpers/runner/same-cases.ts';

const edges = [0, 36 ** 5 - 1, 36 ** 5, 36 ** 10, 36 ** 10 + 1, Number.MAX_SAFE_INTEGER];

testProp(
  'a version string is its number in base 36',
  [fc.maxSafeNat()],
  (t, version) => {
    t.is(versionOf(version), version.toString(36));
  },
  { numRuns: 1000, examples: edges.map((version): [number] => [version]) },
);
