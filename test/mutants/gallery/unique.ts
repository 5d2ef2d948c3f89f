/** Mutants of the rules that keep duplicates out of a unique index. */
import { busyMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

const claims = 'lib/maps/sequencer/unique/unique-claims.ts';
const holders = 'lib/maps/sequencer/unique/value-holders.ts';
const runner = 'lib/maps/sequencer/pipeline/change-runner.ts';
const search = 'lib/maps/sequencer/unique/value-search.ts';

type Detector = Pick<Mutant, 'checkers' | 'test' | 'plan' | 'isBulk'>;

/** Requests take time, so writes often overlap. */
const uniqueRun: Detector = {
  checkers: ['I35'],
  isBulk: true,
  plan: { ...busyMap, syncMs: 4, buggify: false, durationMs: 4000, latencyMs: 1, jitterMs: 4 },
};

function byTest(title: string, file = 'test/sim/unique-races.test.ts'): Detector {
  return { checkers: ['test'], test: { file, title } };
}

function mutant(
  id: string,
  bug: string,
  detector: Detector,
  [file, replace, by = '']: [file: string, replace: string, by?: string],
): Mutant {
  return { id: `unique-${id}`, bug, ...detector, changes: [{ file, replace, by }] };
}

export const uniqueMutants: readonly Mutant[] = [
  mutant('check-without-lock', 'two writes check the same value at once', uniqueRun, [
    claims,
    'claims.set(claim.prefix, { ...claim, indexer: entries.indexer });',
    'claims.set(claim.prefix, { ...claim, indexer: entries.indexer }); Object.assign(this.locks, { acquire: (_, __, begin) => begin(), release() {} });',
  ]),
  mutant('duplicate-in-commit', 'a transaction gives one value to two items', uniqueRun, [
    claims,
    'if (rival !== undefined) throw violationError(claim, rival.item);',
  ]),
  mutant('stale-entry-conflicts', 'a stale entry rejects a write', byTest('a stale entry'), [
    holders,
    'return yield* this.hasValues(location.recordKey, found, probe);',
    'return true;',
  ]),
  mutant('expired-item-stays', 'an expired item keeps a value that is reused', uniqueRun, [
    holders,
    'yield* deleteExpired(location, found, settings);',
  ]),
  mutant(
    'cache-hides-expired',
    'a claim overlooks the cached entry of an expired item',
    byTest('is cached', 'test/threads/requests/unique.test.ts'),
    [
      'lib/maps/sequencer/cache/cached-reads.ts',
      'const first = cursor.next(BEFORE_EXPIRY);',
      'const first = cursor.next(this.options.time);',
    ],
  ),
  mutant('no-borrowing', 'a claim waits for a transaction behind it', byTest('behind it'), [
    holders,
    "verdict !== 'busy' || !borrow(location.recordKey)",
    'true',
  ]),
  mutant('no-search', 'a write trusts the entries of an incomplete index', uniqueRun, [
    search,
    'if (claims.length === 0) return NOTHING;',
    'return NOTHING;',
  ]),
  mutant('no-duplicate-scan', 'a backfill does not look for duplicates', uniqueRun, [
    'lib/maps/api/index/duplicate-scan.ts',
    'earlier?.values === values &&',
    'false &&',
  ]),
  mutant('batched-claims', 'a shared write hides a duplicate', byTest('queued writes'), [
    runner,
    'change.writes.some(this.options.claims.concerns)',
    'change.seen.length === 0 && change.writes.some(this.options.claims.concerns)',
  ]),
  mutant(
    'expired-swap',
    'writers of expired items wait for each other',
    byTest('of set can swap'),
    [claims, 'if (yield* holders.deleteReplaced(writes, settings)) return false;'],
  ),
  mutant('forgets-doubt', 'the claim of a transaction in doubt is lost', byTest('in doubt'), [
    claims,
    "commit?.state === 'in-doubt'",
    'false',
  ]),
  mutant('early-release', 'a value is reused before its release commits', byTest('commit order'), [
    holders,
    "if (pending === undefined) return 'free';",
    "return 'free';",
  ]),
  mutant('stale-violation', 'a transaction is rejected instead of retried', byTest('runs again'), [
    runner,
    'transaction?.validate(NONE, NONE);',
  ]),
];
