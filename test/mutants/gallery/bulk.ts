/** Mutants of `updateMany`, `clear` and `drop`, which the bulk run of a seed or a test detects. */
import { busyMap } from '../map-plans.ts';
import { detectedIn, type Mutant } from '../mutant.ts';

const updateMany = 'lib/maps/api/bulk/update-many.ts';

const history = 'lib/maps/sequencer/tracking/write-history.ts';
const tracker = 'lib/maps/sequencer/tracking/written-keys.ts';

const mutant = detectedIn('sim/bulk-reads');

const bulk = {
  checkers: ['I29'],
  isBulk: true,
  // Fsyncs take time, so other writes often complete between a scan and its updates.
  plan: { ...busyMap, syncMs: 4 },
} as const;

export const bulkMutants: readonly Mutant[] = [
  {
    ...bulk,
    id: 'update-many-trusts-scan',
    bug: '`updateMany` overwrites an item that was written since its scan.',
    changes: [
      { file: updateMany, replace: 'current!.itemVersion === scanned.itemVersion', by: 'true' },
    ],
  },
  {
    id: 'scan-tracker-misses-writes',
    bug: 'A bulk operation uses a scanned item that has been written since.',
    changes: [
      {
        file: tracker,
        replace: 'this.history.changesOf(this.reader, key).length > 0',
        by: 'false',
      },
    ],
    checkers: ['test'],
    test: {
      file: 'test/sim/bulk-reads.test.ts',
      title: 'rereads only an item that is written after its scan',
    },
  },
  {
    id: 'scan-tracker-misses-in-flight',
    bug: '`updateMany` overwrites a write that was in flight when it started.',
    checkers: ['test'],
    changes: [{ file: history, replace: 'of this.staged.all())', by: 'of [])' }],
    test: {
      file: 'test/sim/bulk-reads.test.ts',
      title: 'keeps a write that is in flight when it starts',
    },
  },
  {
    id: 'scan-tracker-misses-in-doubt',
    bug: '`updateMany` overwrites a write that was in doubt when it started.',
    checkers: ['test'],
    changes: [
      {
        file: history,
        replace: 'of this.staged.all())',
        by: 'of this.staged.all().filter(({ isSound }) => isSound))',
      },
      {
        file: 'lib/maps/sequencer/pipeline/change-runner.ts',
        replace: 'known = pipeline.latest.has(key)',
        by: 'known = pipeline.latest.get(key)?.change.isSound',
      },
    ],
    test: {
      file: 'test/sim/bulk-reads.test.ts',
      title: 'keeps a write that is in doubt when it starts',
    },
  },
  mutant(
    'clear-trusts-scan',
    '`clear` counts an item that another call has deleted since its scan.',
    'does not count an item that is deleted after its scan',
    [tracker, 'scanned.written.confirm(tracker, key, scanned.expiresMs) && '],
  ),
  mutant(
    'clear-counts-expired-items',
    '`clear` counts an item that has expired since its scan.',
    'does not count an item that expires before its delete',
    [tracker, ' && scanned.expiresMs > wallMs'],
  ),
  {
    ...bulk,
    id: 'drop-keeps-entries',
    bug: '`drop` removes the definition of an index, but not its entries.',
    changes: [
      {
        file: 'lib/maps/api/index/backfill.ts',
        replace:
          "await items.set('removeIndex', location, REMOVAL, { ...settings, priority: 'underway' });",
        by: '',
      },
    ],
  },
];
