/** Compares the merging of records, and of a read's replies, with a naive model. */
import { fc, testProp } from '@fast-check/ava';
import { addRejection } from '../../../actors/request/reads/coordinated-read.ts';
import {
  addCorrupt,
  addRecord,
  createGetCore,
  type GetCore,
  getStatus,
  mergedRecord,
  staleSlots,
} from '../../../actors/request/reads/get-core.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import {
  contextOf,
  decodeVersionSet,
  emptyVersionSet,
  encodeVersionSet,
  mergeRecords,
  mergeVersionSets,
  updateVersionSet,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import { abandon, addFallback, createTally, markSent } from '../../../lib/core/protocol/quorum.ts';
import '../../helpers/runner/same-cases.ts';

/** A replica's reply to a read. */
type Answer = 'missing' | 'down' | 'corrupt' | 'overloaded' | number;

/**
 * Records as replicas may hold them: states of one key after random writes and merges. They share
 * one history, so that equal dots stand for equal values.
 */
const records: fc.Arbitrary<Uint8Array[]> = fc
  .array(
    fc.record({
      actor: fc.nat(2),
      reads: fc.array(fc.nat(3), { maxLength: 2 }),
      merges: fc.option(fc.nat(3)),
    }),
    { minLength: 1, maxLength: 10 },
  )
  .map((steps) => {
    const replicas: VersionSet[] = Array.from({ length: 4 }, () => emptyVersionSet(false, 3));
    for (const [index, { actor, reads, merges }] of steps.entries()) {
      const context = reads.reduce(
        (set, replica) => mergeVersionSets(set, replicas[replica]!),
        emptyVersionSet(false, 3),
      );
      const sibling = { value: new Uint8Array([index]), timestamp: 0 };
      const known = mergeVersionSets(replicas[actor]!, emptyVersionSet(false, 3));
      replicas[actor] = updateVersionSet(
        known,
        contextOf(context),
        createActorId(actor, 1),
        sibling,
      );
      if (merges !== null) replicas[3] = mergeVersionSets(replicas[3]!, replicas[merges]!);
    }
    return replicas.map(encodeVersionSet);
  });

/** Merges many records in the plainest way. */
function naiveMerge(all: readonly Uint8Array[]): Uint8Array {
  return encodeVersionSet(
    all.reduce(
      (merged, record) => mergeVersionSets(merged, decodeVersionSet(record)),
      emptyVersionSet(false, 3),
    ),
  );
}

testProp(
  'merging encoded records matches merging their version sets, and is commutative, associative and idempotent',
  [records],
  (t, [a, b, c]) => {
    const merged = mergeRecords(a!, b!);
    t.deepEqual(merged, naiveMerge([a!, b!]));
    t.deepEqual(merged, mergeRecords(b!, a!), 'commutative');
    t.deepEqual(mergeRecords(merged, c!), mergeRecords(a!, mergeRecords(b!, c!)), 'associative');
    t.is(
      mergeRecords(merged, merged),
      merged,
      'merging a record with itself returns the same object',
    );
    if (equalBytes(merged, a!))
      t.is(merged, a!, 'a merge that adds nothing does not re-encode the record');
  },
);

const N = 4;
/** Four owners and two fallbacks. */
const NODE_COUNT = 6;

const reads = fc.integer({ min: 1, max: N }).chain((needed) =>
  fc.record({
    held: records,
    needed: fc.constant(needed),
    primariesNeeded: fc.nat(needed),
    answers: fc.array(
      fc.record({
        slot: fc.nat(NODE_COUNT - 1),
        answer: fc.oneof(
          fc.nat(3),
          fc.constantFrom<Answer>('missing', 'down', 'corrupt', 'overloaded'),
        ) as fc.Arbitrary<Answer>,
        epoch: fc.nat(3),
      }),
      { maxLength: 12 },
    ),
  }),
);

testProp(
  'read repair: a read merges all replies and identifies the stale replicas',
  [reads],
  (t, input) => {
    const { held, needed, primariesNeeded, answers } = input;
    const core = createGetCore(createTally(N, needed, primariesNeeded));
    for (let slot = N; slot < NODE_COUNT; slot++) t.is(addFallback(core.tally), slot);
    for (let slot = 0; slot < NODE_COUNT; slot++) markSent(core.tally, slot);
    const first = new Map<number, Answer>();
    let epoch = Number.MAX_SAFE_INTEGER;
    for (const { slot, answer, epoch: own } of answers) {
      const isFirst = !first.has(slot);
      if (answer === 'down' && first.has(slot)) continue;
      if (isFirst) first.set(slot, answer);
      if (isFirst && typeof answer === 'number') epoch = Math.min(epoch, own);
      if (answer === 'down') t.true(abandon(core.tally, slot));
      else if (first.get(slot) !== 'down') t.is(reply(core, held, slot, answer, own), isFirst);
    }
    const came = [...first.values()].filter((answer) => typeof answer === 'number');
    const merged = came.length === 0 ? null : naiveMerge(came.map((answer) => held[answer]!));
    t.deepEqual(mergedRecord(core), merged);
    t.is(core.epoch, epoch);
    t.is(getStatus(core), naiveStatus(needed, primariesNeeded, first));
    if (merged === null) return;
    const behind = [...first].filter(([slot, answer]) => {
      if (typeof answer === 'number') return !equalBytes(held[answer]!, merged);
      return slot < N && (answer === 'missing' || answer === 'corrupt');
    });
    t.deepEqual(staleSlots(core, merged), behind.map(([slot]) => slot).sort());
  },
);

function reply(
  core: GetCore,
  held: readonly Uint8Array[],
  slot: number,
  answer: Exclude<Answer, 'down'>,
  epoch: number,
): boolean {
  if (answer === 'corrupt') return addCorrupt(core, slot);
  if (answer === 'overloaded') return addRejection(core, slot);
  return addRecord(core, slot, answer === 'missing' ? null : held[answer]!, epoch);
}

function naiveStatus(
  needed: number,
  primariesNeeded: number,
  first: ReadonlyMap<number, Answer>,
): ReturnType<typeof getStatus> {
  const isSound = (answer: Answer | undefined) =>
    typeof answer === 'number' || answer === 'missing';
  const answers = [...first];
  const sound = answers.filter(([, answer]) => isSound(answer)).map(([slot]) => slot);
  const failures = answers.filter(([, answer]) => !isSound(answer)).map(([, answer]) => answer);
  const unheard = Array.from({ length: NODE_COUNT }, (_, slot) => slot).filter(
    (slot) => !first.has(slot),
  );
  const owners = (slots: readonly number[]) => slots.filter((slot) => slot < N).length;
  const isEnough = (slots: readonly number[]) =>
    slots.length >= needed && owners(slots) >= primariesNeeded;
  const damagedCount = failures.filter((answer) => answer === 'corrupt').length;
  if (isEnough(sound)) {
    if (answers.some(([, answer]) => typeof answer === 'number')) return 'found';
    return damagedCount > 0 ? 'corrupt' : 'missing';
  }
  if (isEnough([...sound, ...unheard])) return 'pending';
  if (N - damagedCount < needed) return 'corrupt';
  return failures.every((answer) => answer === 'overloaded') && failures.length > 0
    ? 'overloaded'
    : 'quorum-unmet';
}
