/** Mutants of the rules that make reads of several items, snapshots and transactions serializable. */
import { busyMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

const session = 'lib/maps/sequencer/isolation/snapshot-session.ts';
const overrides = 'lib/maps/sequencer/tracking/count-overrides.ts';
const history = 'lib/maps/sequencer/tracking/write-history.ts';
const runner = 'lib/maps/sequencer/pipeline/change-runner.ts';

type Detector = Pick<Mutant, 'checkers' | 'test' | 'plan' | 'isBulk'>;

/** Fsyncs take time, so calls often overlap. Without a cache, reads take time too. */
const isolationRun: Detector = {
  checkers: ['I34'],
  isBulk: true,
  plan: {
    ...busyMap,
    syncMs: 4,
    buggify: false,
    itemCacheBytes: 0,
    durationMs: 4000,
    latencyMs: 1,
    jitterMs: 4,
  },
};

function byTest(title: string): Detector {
  return { checkers: ['test'], test: { file: 'test/sim/commit-order.test.ts', title } };
}

const largeCommit = byTest('while a large transaction stores its items');

function mutant(
  id: string,
  bug: string,
  detector: Detector,
  [file, replace, by = '']: [file: string, replace: string, by?: string],
): Mutant {
  return { id, bug, ...detector, changes: [{ file, replace, by }] };
}

/** A commit or a read often outlasts the TTL of its items. */
const slowRun: Detector = {
  ...isolationRun,
  plan: { ...isolationRun.plan, syncMs: 30, latencyMs: 10 },
};

export const isolationMutants: readonly Mutant[] = [
  mutant(
    'expiry-precedes-its-holder',
    'a watch reports an expiry between a read and its write',
    { ...isolationRun, plan: { ...isolationRun.plan, faults: ['delay'], latencyMs: 3 } },
    [
      'lib/maps/sequencer/tracking/expiry-holds.ts',
      'isHeld ? item.expiresMs - 1 : wallMs',
      'wallMs',
    ],
  ),
  mutant(
    'expiry-precedes-its-watch',
    'a watch keeps an item whose slow write it has reported',
    slowRun,
    ['lib/maps/sequencer/watch/item-watch.ts', ' && !this.overdue.has(key)'],
  ),
  mutant(
    'snapshot-counts-expired-lease',
    'a snapshot counts an item that has come and gone since',
    isolationRun,
    ['lib/maps/sequencer/counts/entry-counter.ts', ' || !tracker.isExactAt(map, asOfMs)'],
  ),
  mutant('phantom', 'a transaction ignores an insert into a range that it has read', isolationRun, [
    history,
    'if (endsUnseen(reader, chain))',
    'if (endsUnseen(reader, chain.filter((one) => one.before?.value)))',
  ]),
  mutant(
    'write-skew',
    'a transaction is validated only if it overwrites what it has read',
    isolationRun,
    [
      'lib/maps/sequencer/isolation/snapshots.ts',
      '\n    session.validate();',
      'if (keys.some((key) => session.reads.has(key))) session.validate();',
    ],
  ),
  mutant('torn-read', 'a read of several items ignores the commits that overlap it', isolationRun, [
    'lib/maps/sequencer/access/isolation-host.ts',
    'ranges.flatMap((range) => history.changesIn(reader, range))',
    '[]',
  ]),
  mutant('torn-snapshot', 'a scan in a snapshot shows later writes', isolationRun, [
    session,
    'add(version!.item);',
    ';',
  ]),
  mutant('snapshot-includes-pending-write', 'a snapshot shows a write in flight', largeCommit, [
    history,
    '.find(isEffective)',
    '.find((one) => isEffective(one) && one.endedAt !== Infinity)',
  ]),
  mutant(
    'commit-ignores-expiry-in-history',
    'a transaction commits although an item that it has read has expired',
    isolationRun,
    ['lib/maps/sequencer/access/isolation-host.ts', 'snapshots.holdExpiring(session, expiring);'],
  ),
  mutant(
    'validation-ignores-write-in-doubt',
    'a transaction ignores a write in doubt to a key that it has read',
    byTest('a write in doubt that it has read past'),
    [history, 'if (!this.hasEnded(change))', 'if (!this.hasEnded(change) && change.isSound)'],
  ),
  mutant(
    'get-returns-uncommitted-write',
    'a get returns a write that a later snapshot omits',
    byTest('that a get has returned'),
    [
      'lib/maps/sequencer/reads/linearizable-reads.ts',
      'if (commit === undefined) return false;',
      'return false;',
    ],
  ),
  mutant(
    'write-overtakes-reader',
    'a write overtakes a transaction that has read its key',
    byTest('whose commit is slow'),
    [runner, 'change.ranges = transaction.reads', 'transaction.reads'],
  ),
  mutant(
    'write-overtakes-reader-in-doubt',
    'a write overtakes a transaction in doubt that has locked its key',
    byTest('in doubt that has read its key'),
    [runner, 'change.ranges = new RangeSet(unchanged.map(rangeOfKey))'],
  ),
  mutant(
    'count-after-crash-is-torn',
    'after a crash, a count ignores the commits that overlap it',
    byTest('of a crashed process'),
    [
      'lib/maps/api/reads/item-count.ts',
      'const batch of rows)',
      'const batch of source.list(null))',
    ],
  ),
  mutant(
    'item-count-includes-pending-writes',
    'a count shows a part of a transaction in flight',
    largeCommit,
    [history, 'of this.tracker.pendingCommits)', 'of [])'],
  ),
  mutant(
    'item-count-includes-later-writes',
    'a count shows some of the writes that overlap it',
    largeCommit,
    [
      overrides,
      'this.history.changesIn(this.reader, { from, to })',
      '(this.first ??= this.history.changesIn(this.reader, this.range))',
    ],
  ),
];
