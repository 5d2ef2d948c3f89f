/**
 * Laws of resolvers, and counters compared with a plain sum while their writes fail in every way.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import {
  type BucketSource,
  type Count,
  Counters,
  mergeCounts,
} from '../../../lib/buckets/counters.ts';
import type { Resolver } from '../../../lib/buckets/options.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { resolvers } from '../../../lib/index.ts';
import '../../helpers/runner/same-cases.ts';

interface Page {
  readonly tags: readonly unknown[];
  readonly savedMs: number;
  readonly title?: string;
}

const tags = fc.array(fc.oneof(fc.constantFrom('a', 'b', 1, null), fc.record({ id: fc.nat(3) })), {
  maxLength: 4,
});
const scalar = fc.oneof(fc.constantFrom('', 'a', 'b'), fc.integer({ min: -2, max: 2 }));
const page = fc.record(
  { tags, savedMs: fc.nat(3), title: fc.constantFrom('x', 'y') },
  { requiredKeys: ['tags', 'savedMs'] },
);

const pageResolver = resolvers.fields<Page>({
  tags: resolvers.union,
  savedMs: resolvers.greatest,
  title: resolvers.greatest,
});

/**
 * Checks that a resolver gives the same in any order, in any grouping, and when a result is merged
 * again.
 */
function checkLaws<T>(title: string, value: fc.Arbitrary<T>, resolve: Resolver<T>): void {
  const siblings = fc.array(value, { minLength: 2, maxLength: 5 });
  const merge = (...values: T[]) => resolve(values, 'k');
  testProp(
    `the "${title}" conflict resolver is commutative, associative and idempotent`,
    [siblings, fc.integer()],
    (t, values, seed) => {
      const merged = merge(...values);
      t.deepEqual(merge(...new Prng(seed).shuffle(values)), merged);
      t.deepEqual(
        values.slice(1).reduce((a, b) => merge(a, b), values[0]!),
        merged,
      );
      for (const one of values) t.deepEqual(merge(merged, one), merged);
      t.deepEqual(merge(merged, merged), merged);
    },
  );
}

checkLaws<readonly unknown[]>('union', tags, resolvers.union);
checkLaws<string | number>('greatest', scalar, resolvers.greatest);
checkLaws<string | number | bigint | Date>(
  'greatest, with dates and bigints',
  fc.oneof(
    scalar,
    fc.bigInt({ min: -2n, max: 2n }),
    fc.nat(2).map((timeMs) => new Date(timeMs)),
  ),
  resolvers.greatest,
);
checkLaws('latest', page, resolvers.latest<Page>('savedMs'));
checkLaws('fields', page, pageResolver);
checkLaws(
  'fields with a default',
  fc.dictionary(fc.constantFrom('a', 'b', '1', '__proto__'), fc.nat(3)),
  resolvers.fields<Record<string, number>>({}, resolvers.greatest),
);

test('resolvers.fields() throws RINGLET_CONFLICT for a differing field that has no resolver', (t) => {
  const resolve = resolvers.fields<Page>({
    tags: resolvers.union,
    savedMs: resolvers.greatest,
  } as never);
  const old = { tags: ['a'], savedMs: 1, title: 'x' };
  t.deepEqual(resolve([old, { tags: ['b'], savedMs: 2 }], 'k'), {
    tags: ['a', 'b'],
    savedMs: 2,
    title: 'x',
  });
  t.throws(() => resolve([old, { ...old, title: 'y' }], 'k'), {
    code: 'RINGLET_CONFLICT',
    message: /differ in the field "title"/,
  });
  t.throws(() => resolvers.fields({ a: 'union' } as never), {
    code: 'RINGLET_OPTION_INVALID',
    message: /"a": got "union", expected a function/,
  });
});

test('a conflict resolver throws RINGLET_CONFLICT for siblings of the wrong type', (t) => {
  const { union, fields, latest } = resolvers;
  const wrong: [
    resolve: (siblings: never[], key: string) => unknown,
    sibling: unknown,
    expected: string,
  ][] = [
    [union, { a: 1 }, 'arrays'],
    [fields<object>({}), null, 'objects'],
    [latest<Page>('savedMs'), [1], 'objects'],
  ];
  for (const [resolve, sibling, expected] of wrong) {
    const siblings = [sibling, 5] as never[];
    t.throws(() => resolve(siblings, 'k'), {
      code: 'RINGLET_CONFLICT',
      message: new RegExp(`the resolver needs ${expected}, but`),
    });
  }
});

// --- Counters ------------------------------------------------------------------------------------

/** How a write ends, and which siblings the read before it sees. */
interface Fate {
  readonly end: 'stored' | 'refused' | 'lost' | 'stored unheard';
  readonly seen: number;
}

const fate: fc.Arbitrary<Fate> = fc.record({
  end: fc.constantFrom('stored', 'stored', 'refused', 'lost', 'stored unheard'),
  seen: fc.nat(2 ** 20),
});

/**
 * One key. A write replaces the siblings that its read has seen, and no others. A lost write may
 * still arrive.
 */
class FlakyKey implements BucketSource {
  private readonly fates: readonly Fate[];
  private siblings: Count[] = [];
  private readonly late: Count[] = [];
  private writeCount = 0;
  private idCount = 0;

  constructor(fates: readonly Fate[]) {
    this.fates = fates;
  }

  bucket<T>(): Bucket<T> {
    const update = (_: string, change: (count?: Count) => Count) => this.update(change);
    const createId = () => `w${this.idCount++}`;
    return { update, createId, environment: {} } as unknown as Bucket<T>;
  }

  private async update(change: (count?: Count) => Count): Promise<void> {
    const { end, seen } = this.fates[this.writeCount++ % this.fates.length]!;
    const isSeen = (_: Count, index: number) => (seen & (1 << (index % 20))) !== 0;
    const read = this.siblings.filter(isSeen);
    const written = change(read.length === 0 ? undefined : mergeCounts(read));
    await null;
    if (end === 'refused') throw new RingletError('RINGLET_OVERLOADED', 'busy');
    if (end === 'lost') this.late.push(written);
    else this.siblings = [...this.siblings.filter((one) => !read.includes(one)), written];
    if (end !== 'stored') throw new RingletError('RINGLET_TIMEOUT', 'no answer');
  }

  /** The sum, with some of the lost writes. */
  sum(lateMask: number): bigint {
    const late = this.late.filter((_, index) => (lateMask & (1 << (index % 20))) !== 0);
    const totals = Object.values(mergeCounts([...this.siblings, ...late]));
    return totals.reduce((sum, [added, taken]) => sum + BigInt(added) - BigInt(taken), 0n);
  }
}

const ADDITION_COUNT_MAX = 40;

testProp(
  'counters apply acknowledged increments once, rejected ones never, and in-doubt ones at most once',
  [
    fc.array(fate, { minLength: 1, maxLength: 30 }),
    fc.array(fc.nat(2), { minLength: 1, maxLength: ADDITION_COUNT_MAX }),
    fc.nat(2 ** 20),
  ],
  async (t, fates, writers, lateMask) => {
    const key = new FlakyKey(fates);
    const counters = [0, 1, 2].map(() => new Counters(key, 'counts'));
    // Each addition is a bit of its own, so the sum tells which of them count. The bits are
    // shuffled, so that smaller ones follow greater ones too.
    const bits = new Prng(lateMask).shuffle(writers.map((_, index) => 1n << BigInt(index)));
    let sure = 0n;
    let possible = 0n;
    const additions = writers.map(async (writer, index) => {
      // Some increments start while others are in flight.
      for (let round = 0; round < index; round++) await null;
      const bit = bits[index]!;
      await counters[writer]!.add('k', Number(bit)).then(
        () => {
          sure |= bit;
          possible |= bit;
        },
        (error: RingletError) => {
          if (!error.definite) possible |= bit;
        },
      );
    });
    await Promise.all(additions);
    const sum = key.sum(lateMask);
    t.is(sum & sure, sure, 'an acknowledged increment was lost');
    t.is(sum & ~possible, 0n, 'an increment was applied twice, or despite being rejected');
  },
);

test('resolvers compare dates and bigints by value, and tell sets and maps apart', (t) => {
  const [early, late] = [new Date(1), new Date(2)];
  t.is(resolvers.greatest([early, late]), late);
  t.is(resolvers.greatest([9n, 10n]), 10n);
  const drafts = [
    { a: 'z', at: early },
    { a: 'a', at: late },
  ];
  t.is(resolvers.latest<{ at: Date }>('at')(drafts, 'k').at, late);
  const distinct = [
    new Set([1]),
    new Set([2]),
    new Map([[1, 2]]),
    1n,
    1,
    Number.NaN,
    null,
    /a/,
    {},
  ];
  t.is(resolvers.union<unknown>([distinct, structuredClone(distinct)]).length, distinct.length);
  const sets = [{ tags: new Set(['a']) }, { tags: new Set(['b']) }];
  t.throws(() => resolvers.fields<object>({})(sets, 'k'), { code: 'RINGLET_CONFLICT' });
  t.throws(() => resolvers.latest(drafts as never), { code: 'RINGLET_OPTION_INVALID' });
});
