/** Mutants of the rules that keep index counts exact (`lib/maps/sequencer/index/entry-tracker.ts`). */
import { busyMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

const tracker = 'lib/maps/sequencer/index/entry-tracker.ts';
const counter = 'lib/maps/sequencer/counts/entry-counter.ts';
const history = 'lib/maps/sequencer/tracking/write-history.ts';
const overrides = 'lib/maps/sequencer/tracking/count-overrides.ts';
const verifier = 'lib/maps/sequencer/counts/entry-verifier.ts';
const indexes = 'lib/maps/sequencer/index/item-indexes.ts';
const sequencer = 'lib/maps/sequencer/sequencer.ts';
const numbers = 'lib/maps/sequencer/requests/sequence-numbers.ts';
const file = 'test/sim/index-counts.test.ts';

export const indexCountMutants: readonly Mutant[] = [
  {
    id: 'count-trusts-loaded-index',
    bug: 'the index of a crashed process counts as exact',
    checkers: ['test'],
    changes: [
      {
        file: tracker,
        replace: 'for (const { id } of added)',
        by: 'for (const { id } of indexes)',
      },
    ],
    test: { file, title: 'verified once' },
  },
  {
    id: 'count-adds-pending-entries',
    bug: 'a count includes an entry that is being removed',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [{ file: overrides, replace: 'expiresMs: afterMs', by: 'expiresMs: Infinity' }],
    plan: { ...busyMap, syncMs: 1, mapSessions: 4, operationsPerSecond: 20_000, durationMs: 600 },
  },
  {
    id: 'count-includes-obsolete-entries',
    bug: 'obsolete entries are neither removed nor tracked',
    checkers: ['I29'],
    changes: [{ file: indexes, replace: 'add(oldEntries, entries, oldMs, ABSENT_MS);', by: '' }],
    plan: busyMap,
    isBulk: true,
  },
  {
    id: 'count-ignores-shorter-ttl',
    bug: 'an entry keeps its expiry when that of its item is shortened',
    checkers: ['test'],
    changes: [
      { file: indexes, replace: 'oldMs !== newMs && entries', by: 'oldMs < newMs && entries' },
    ],
    test: { file, title: 'shortened or extended' },
  },
  {
    id: 'count-ignores-clock',
    bug: 'entries are trusted after the clock was set back',
    checkers: ['test'],
    changes: [{ file: tracker, replace: 'return wallMs >= this.validFromMs;', by: 'return true;' }],
    test: { file, title: 'clock is set back' },
  },
  {
    id: 'count-forgets-failed-removal',
    bug: 'an entry whose removal has failed is no longer pending',
    checkers: ['test'],
    changes: [
      {
        file: indexes,
        replace: "group) pending.state = 'failed';",
        by: 'group) this.options.writes.endEntry(pending);',
      },
    ],
    test: { file, title: 'failed removals' },
  },
  {
    id: 'count-forgets-later-write',
    bug: 'a finished removal ends a later pending write of its entry',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/tracking/write-tracker.ts',
        replace: 'if (this.entries.get(recordKey) === pending) ',
        by: '',
      },
    ],
    test: { file, title: 'a slow removal' },
  },
  {
    id: 'count-trusts-racing-slice',
    bug: 'the nodes count a slice whose entries are being written',
    checkers: ['test'],
    changes: [{ file: counter, replace: ' && overriddenBefore(end).length === 0', by: '' }],
    test: { file, title: 'during a slow count' },
  },
  {
    id: 'count-ignores-later-writes',
    bug: 'a count does not notice the writes that start after it',
    checkers: ['test'],
    changes: [{ file: history, replace: 'tracker.add(this);', by: '' }],
    test: { file, title: 'during a slow count' },
  },
  {
    id: 'count-ignores-earlier-writes',
    bug: 'a count includes both entries of an item that is being moved',
    checkers: ['test'],
    changes: [
      {
        file: history,
        replace: 'of this.tracker.pendingCommits)',
        by: 'of [])',
      },
    ],
    test: { file, title: 'moves during a count' },
  },
  {
    id: 'count-includes-uncommitted-write',
    bug: 'a count includes a write that later fails',
    checkers: ['test'],
    changes: [
      {
        file: overrides,
        replace: '? first.beforeMs',
        by: '? first.afterMs',
      },
    ],
    test: { file, title: 'a concurrent write that fails' },
  },
  {
    id: 'count-keeps-version',
    bug: 'a listing of keys does not notice concurrent writes',
    checkers: ['test'],
    changes: [{ file: tracker, replace: 'tracked.version = ++this.lastVersion;', by: '' }],
    test: { file, title: 'appeared and disappeared' },
  },
  {
    id: 'count-saves-pending-range',
    bug: 'a clean shutdown stores a range with a stale entry as exact',
    checkers: ['test'],
    changes: [
      {
        file: tracker,
        replace: 'leftLength || this.pendingIn(ranges).length > 0',
        by: 'leftLength',
      },
    ],
    test: { file, title: 'unless an entry is pending' },
  },
  {
    id: 'count-skips-expiry-check',
    bug: 'verification accepts an entry that outlives its item',
    checkers: ['test'],
    changes: [{ file: verifier, replace: ' && item.expiresMs === write.expiresMs', by: '' }],
    test: { file, title: 'verified once' },
  },
  {
    id: 'count-skips-value-check',
    bug: 'verification accepts any entry of an existing item',
    checkers: ['test'],
    changes: [{ file: verifier, replace: 'entries?.[0]?.includes(values)', by: 'true' }],
    test: { file, title: 'verified once' },
  },
  {
    id: 'count-skips-anti-entropy',
    bug: 'a range is verified although a minority may hold other entries',
    checkers: ['test'],
    changes: [{ file: verifier, replace: 'return this.isCompared;', by: 'return true;' }],
    test: { file, title: 'may hold a stale entry' },
  },
  {
    id: 'count-ignores-unknown-entries',
    bug: 'ranges stay exact after a write whose old entries are unknown',
    checkers: ['test'],
    changes: [
      {
        file: indexes,
        replace: 'entries === null || oldEntries === null)',
        by: 'entries === null)',
      },
    ],
    test: { file, title: 'with unknown entries' },
  },
  {
    id: 'count-trusts-restored-entry',
    bug: 'an entry that replaces a corrupt one is counted',
    checkers: ['test'],
    changes: [
      {
        file: sequencer,
        replace: 'isIndexKey(location.recordKey) && next.value !== null',
        by: 'false',
      },
    ],
    test: { file, title: 'restored corrupt entry' },
  },
  {
    id: 'count-ignores-data-loss',
    bug: 'ranges stay exact after nodes have lost writes',
    checkers: ['test'],
    changes: [
      {
        file: tracker,
        replace: "if (cause === 'repair') return;",
        by: "if (cause !== 'ring-change') return;",
      },
    ],
    test: { file, title: 'wiped node' },
  },
  {
    id: 'count-trusts-rewritten-shutdown',
    bug: 'the state of a clean shutdown survives a rewrite of its record',
    checkers: ['test'],
    changes: [
      { file: numbers, replace: 'reader.varint() !== sequenceNumber', by: 'reader.varint() < 0' },
    ],
    test: { file, title: 'rewritten under' },
  },
  {
    id: 'count-ignores-rollback',
    bug: 'exact ranges are loaded from stores that were rolled back',
    checkers: ['test'],
    changes: [{ file: tracker, replace: ' || this.checkLosses()) return;', by: ') return;' }],
    test: { file, title: 'rollback or a recovery' },
  },
  {
    id: 'count-forgets-loss-in-crash',
    bug: 'exact ranges are loaded after a crash that hid a data loss',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/sequencer-parts.ts',
        replace: "event.type === 'store'",
        by: "event.type === 'store' && event.status !== 'recovered'",
      },
    ],
    test: { file, title: 'not forgotten' },
  },
  {
    id: 'count-trusts-reused-id',
    bug: 'an index that reuses an ID after a rollback counts as exact',
    checkers: ['test'],
    changes: [{ file: tracker, replace: 'if (this.hasLostWrites) return;', by: '' }],
    test: { file, title: 'declared again' },
  },
  {
    id: 'count-trusts-json-variant',
    bug: 'a variant of the JSON codec trusts the entries that plain JSON maintains',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/api/index/index-queries.ts',
        replace: '!isJsonVariant(codec)',
        by: 'true',
      },
    ],
    test: { file, title: 'variant of the JSON codec' },
  },
  {
    id: 'failed-write-shortens-entries',
    bug: 'a write with unknown old entries shortens their expiry before it stores its item',
    checkers: ['test'],
    changes: [{ file: indexes, replace: '(before?.expiresMs ?? 0)', by: '0' }],
    test: { file, title: 'does not shorten' },
  },
  {
    id: 'count-ignores-recovery',
    bug: 'exact ranges are loaded for an index that was reset',
    checkers: ['test'],
    changes: [{ file: tracker, replace: ' && index.isWhole', by: '' }],
    test: { file, title: 'rollback or a recovery' },
  },
];
