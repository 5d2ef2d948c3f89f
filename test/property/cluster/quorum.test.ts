/**
 * Quorum arithmetic against an oracle that counts distinct nodes by their first replies. Small
 * cases are tried exhaustively, larger ones at random.
 */
import { fc, testProp } from '@fast-check/ava';
import test, { type ExecutionContext } from 'ava';
import {
  addAcknowledgement,
  addFallbackSlot,
  createPutCore,
  hasFallbackInFlight,
  isEveryReplicaSafe,
  isSafe,
  ownerOf,
  putQuorum,
  putStatus,
} from '../../../actors/request/writes/put-core.ts';
import { AssertionError } from '../../../lib/core/base/assert.ts';
import {
  abandon,
  addFallback,
  countReply,
  createTally,
  markSent,
  quorumOutcome,
  type Tally,
} from '../../../lib/core/protocol/quorum.ts';
import '../../helpers/runner/same-cases.ts';

/**
 * An event of one node: it is asked, given up, or replies. Replies may be repeated, and may
 * contradict each other.
 */
interface Step {
  readonly slot: number;
  readonly act: 'ask' | 'give up' | 'succeed' | 'fail';
}

interface Setup {
  /** The number of primaries. Fallbacks follow them, up to `count` nodes. */
  readonly n: number;
  readonly count: number;
  readonly needed: number;
  readonly primariesNeeded: number;
}

/** The oracle: goes through all events again, keeps each node's first reply, and counts. */
function naiveOutcome({ n, needed, primariesNeeded }: Setup, steps: readonly Step[]) {
  const first = new Map<number, boolean>();
  const asked = new Set<number>();
  const abandoned = new Set<number>();
  for (const { slot, act } of steps) {
    if (act === 'ask') asked.add(slot);
    else if (act === 'give up') abandoned.add(slot);
    else if (!first.has(slot)) first.set(slot, act === 'succeed');
  }
  const succeeded = [...first].flatMap(([slot, isSuccess]) => (isSuccess ? [slot] : []));
  const waited = [...asked].filter((slot) => !first.has(slot) && !abandoned.has(slot));
  const unheard = [...abandoned].filter((slot) => !first.has(slot));
  const failed = first.size - succeeded.length + unheard.length;
  const areEnough = (slots: readonly number[]) =>
    slots.length >= needed && slots.filter((slot) => slot < n).length >= primariesNeeded;
  const isPossible = areEnough([...succeeded, ...waited]);
  const outcome = areEnough(succeeded) ? 'met' : isPossible ? 'pending' : 'short';
  return { outcome, succeeded: succeeded.length, outstanding: waited.length, failed };
}

/** Leaves out impossible steps: asking a node twice, or one that was given up or has replied. */
function sensible(steps: readonly Step[]): Step[] {
  return steps.filter(
    ({ slot, act }, index) =>
      act !== 'ask' || !steps.slice(0, index).some((earlier) => earlier.slot === slot),
  );
}

/** Applies a step. @returns whether it counted */
function take(tally: Tally, { slot, act }: Step): boolean {
  if (act === 'give up') return abandon(tally, slot);
  if (act !== 'ask') return countReply(tally, slot, act === 'succeed');
  markSent(tally, slot);
  return true;
}

/** Compares the tally with the oracle after each step. */
function checkTally(t: ExecutionContext, setup: Setup, all: readonly Step[]) {
  const { n, count, needed, primariesNeeded } = setup;
  const steps = sensible(all);
  const tally = createTally(n, needed, primariesNeeded);
  for (let slot = n; slot < count; slot++) {
    if (addFallback(tally) !== slot) t.fail('fallback slots are not consecutive');
  }
  let isMet = false;
  for (const [index, step] of steps.entries()) {
    const isCounted = take(tally, step);
    const before = steps.slice(0, index).filter(({ slot }) => slot === step.slot);
    const hasReplied = before.some(({ act }) => act === 'succeed' || act === 'fail');
    const wasAbandoned = before.some(({ act }) => act === 'give up');
    const counts = !hasReplied && (step.act !== 'give up' || !wasAbandoned);
    if (isCounted !== counts) t.fail('a reply was counted twice or not at all');
    const { outcome, ...naive } = naiveOutcome(setup, steps.slice(0, index + 1));
    // Objects are not compared as a whole, because there are a million steps.
    if (
      quorumOutcome(tally) !== outcome ||
      tally.succeeded !== naive.succeeded ||
      tally.outstanding !== naive.outstanding ||
      tally.failed !== naive.failed
    ) {
      t.fail(`${JSON.stringify({ setup, steps, index })}: ${quorumOutcome(tally)}`);
    }
    if (isMet && outcome !== 'met') t.fail('a quorum that was met is no longer met');
    isMet = outcome === 'met';
  }
}

/** All sequences of `length` items. */
function* sequences<T>(items: readonly T[], length: number): Generator<T[]> {
  if (length === 0) {
    yield [];
    return;
  }
  for (const rest of sequences(items, length - 1)) for (const item of items) yield [...rest, item];
}

const acts = ['ask', 'give up', 'succeed', 'fail'] as const;

test('quorum counting matches a model for all event orders on two nodes, including duplicate and conflicting replies [slow]', (t) => {
  const steps = [0, 1].flatMap((slot) => acts.map((act) => ({ slot, act })));
  let count = 0;
  for (const n of [1, 2]) {
    for (const needed of [1, 2]) {
      for (let primariesNeeded = 0; primariesNeeded <= Math.min(n, needed); primariesNeeded++) {
        for (const sequence of sequences(steps, 5)) {
          checkTally(t, { n, count: 2, needed, primariesNeeded }, sequence);
          count++;
        }
      }
    }
  }
  t.is(count, 9 * 8 ** 5);
});

const anySteps = fc.tuple(fc.integer({ min: 1, max: 32 }), fc.nat(16)).chain(([n, fallbacks]) =>
  fc.integer({ min: 1, max: n }).chain((needed) =>
    fc.record({
      n: fc.constant(n),
      count: fc.constant(n + fallbacks),
      needed: fc.constant(needed),
      primariesNeeded: fc.nat(needed),
      steps: fc.array(
        fc.record({ slot: fc.nat(n + fallbacks - 1), act: fc.constantFrom(...acts) }),
        { maxLength: 60 },
      ),
    }),
  ),
);

testProp(
  'quorum counting matches a model for random events on up to 32 primaries and 16 fallbacks',
  [anySteps],
  (t, { steps, ...setup }) => {
    checkTally(t, setup, steps);
    t.pass();
  },
);

test('invalid quorum sizes and replica indexes fail an assertion', (t) => {
  for (const [n, needed, primariesNeeded] of [
    [3, 0, 0],
    [3, 2, 3],
    [2, 3, 3],
    [3, 2, -1],
    [0, 0, 0],
    [33, 1, 0],
  ] as const) {
    const create = () => createTally(n, needed, primariesNeeded);
    t.throws(create, { instanceOf: AssertionError });
  }
  const tally = createTally(3, 2, 0);
  for (const slot of [-1, 3]) {
    t.throws(() => countReply(tally, slot, true), { instanceOf: AssertionError });
    t.throws(() => abandon(tally, slot), { instanceOf: AssertionError });
  }
  markSent(tally, 0);
  t.throws(() => markSent(tally, 0), { instanceOf: AssertionError });
});

// ------------------------------------------------------------------------------------------- writes

/**
 * A write is sent to its primaries and then to some fallbacks, before the replies arrive. During a
 * ring change there are more than N primaries.
 */
const anyWrite = fc
  .tuple(fc.integer({ min: 1, max: 16 }), fc.nat(16))
  .chain(([replicationFactor, extra]) =>
    fc.integer({ min: 1, max: replicationFactor }).chain((writeQuorum) =>
      fc.record({
        asked: fc.record({
          replicationFactor: fc.constant(replicationFactor),
          writeQuorum: fc.constant(writeQuorum),
          primaryQuorum: fc.nat(writeQuorum),
          isStrict: fc.boolean(),
        }),
        extra: fc.constant(extra),
        hasSilent: fc.boolean(),
        standsFor: fc.array(fc.nat(replicationFactor + extra - 1), { maxLength: 6 }),
        answers: fc.array(
          fc.record({ slot: fc.nat(replicationFactor + extra + 5), isStored: fc.boolean() }),
          { maxLength: 40 },
        ),
      }),
    ),
  );

testProp(
  'sloppy quorum: a write succeeds once W distinct nodes have stored it, including PW primaries',
  [anyWrite],
  (t, { asked, extra, hasSilent, standsFor, answers }) => {
    const { replicationFactor, writeQuorum: w, primaryQuorum: pw, isStrict } = asked;
    const n = replicationFactor + extra;
    const core = createPutCore(n, putQuorum(asked, n));
    for (let owner = 0; owner < n; owner++) markSent(core.tally, owner);
    for (const owner of standsFor) addFallbackSlot(core, owner);
    const first = new Map<number, boolean>();
    for (const { slot, isStored } of answers) {
      if (slot >= n + standsFor.length) continue;
      t.is(addAcknowledgement(core, slot, isStored), !first.has(slot));
      if (!first.has(slot)) first.set(slot, isStored);

      const slots = Array.from({ length: n + standsFor.length }, (_, index) => index);
      const stored = slots.filter((index) => first.get(index) === true);
      const possible = slots.filter((index) => first.get(index) !== false);
      const hasCopies = (held: readonly number[], more: number) =>
        held.length >= w + more &&
        (pw === 0 || held.filter((index) => index < n).length >= pw + more);
      // W owners of each ring have the write once all but N - W owners of both have it.
      const isForBoth = hasCopies(stored, extra);
      const isOneEnough = !isStrict && (hasSilent || !hasCopies(possible, extra));
      const isPossible = hasCopies(possible, isStrict ? extra : 0);
      const isDone = isForBoth || (isOneEnough && hasCopies(stored, 0));
      const expected = isDone ? 'stored' : isPossible ? 'pending' : 'quorum-unmet';
      t.is(putStatus(core, hasSilent), expected);

      const copyOf = (index: number) => (index < n ? index : standsFor[index - n]!);
      const safe = new Set(stored.map(copyOf));
      t.is(isEveryReplicaSafe(core), safe.size === n);
      for (let owner = 0; owner < n; owner++) {
        t.is(isSafe(core, owner), safe.has(owner));
        const isAsked = standsFor.some((other, index) => other === owner && !first.has(n + index));
        t.is(hasFallbackInFlight(core, owner), isAsked);
      }
    }
    t.is(ownerOf(core, n - 1), n - 1);
  },
);
