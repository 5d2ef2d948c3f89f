/**
 * Tests version sets with worked examples, including cases in which other databases lost values or
 * accumulated siblings.
 */
import test from 'ava';
import { AssertionError } from '../../../lib/core/base/assert.ts';
import {
  binaryStringOf,
  bytesOfBinaryString,
  MalformedError,
} from '../../../lib/core/base/bytes.ts';
import {
  contextOf,
  decodeVersionSet,
  emptyVersionSet,
  encodeVersionSet,
  expiryOf,
  isEqualVersionSet,
  mergeVersionSets,
  NO_EXPIRY,
  type Sibling,
  siblingCount,
  siblingsOf,
  timestampOf,
  updateVersionSet,
  type VersionSet,
  withoutExpired,
  withReplicationFactor,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId, type VersionVector } from '../../../lib/core/clock/version-vector.ts';

const x = createActorId(0, 7);
const y = createActorId(1, 7);
const z = createActorId(2, 7);
const noContext: VersionVector = [];

function written(text: string, timestamp = 0): Sibling {
  return { value: bytesOfBinaryString(text), timestamp };
}

/** Values as text, sorted; a tombstone is `null`. */
function valuesOf(set: VersionSet): (string | null)[] {
  return siblingsOf(set)
    .map(({ value }) => (value === null ? null : binaryStringOf(value)))
    .sort();
}

test('version vectors diverge and reconcile as in Dynamo §4.4, Figure 3', (t) => {
  // 1. A client writes a new object; Sx handles the write, then an update of it.
  const d1 = updateVersionSet(emptyVersionSet(false, 3), noContext, x, written('D1'));
  t.deepEqual(contextOf(d1), [{ actor: x, counter: 1 }]);
  const d2 = updateVersionSet(d1, contextOf(d1), x, written('D2'));
  t.deepEqual(contextOf(d2), [{ actor: x, counter: 2 }]);
  t.is(mergeVersionSets(d1, d2), d2);

  // 2. Two clients read D2 and update it, one through Sy, one through Sz.
  const d3 = updateVersionSet(d2, contextOf(d2), y, written('D3'));
  const d4 = updateVersionSet(d2, contextOf(d2), z, written('D4'));
  t.deepEqual(contextOf(d3), [
    { actor: x, counter: 2 },
    { actor: y, counter: 1 },
  ]);
  t.deepEqual(contextOf(d4), [
    { actor: x, counter: 2 },
    { actor: z, counter: 1 },
  ]);

  // 3. A node that knows D1 or D2 finds that either replaces them; one that has D3 and D4 keeps both.
  t.is(mergeVersionSets(d1, d4), d4);
  t.is(mergeVersionSets(d3, d2), d3);
  const both = mergeVersionSets(d3, d4);
  t.deepEqual(valuesOf(both), ['D3', 'D4']);

  // 4. A client reads both, reconciles them, and Sx handles the write.
  const d5 = updateVersionSet(both, contextOf(both), x, written('D5'));
  t.deepEqual(contextOf(d5), [
    { actor: x, counter: 3 },
    { actor: y, counter: 1 },
    { actor: z, counter: 1 },
  ]);
  t.deepEqual(valuesOf(d5), ['D5']);
});

test('two clients that interleave on one node leave two siblings, not one for each write', (t) => {
  let stored = emptyVersionSet(false, 3);
  const contexts = [noContext, noContext];
  for (let round = 0; round < 100; round++) {
    for (const client of [0, 1]) {
      stored = updateVersionSet(stored, contexts[client]!, x, written(`${client}:${round}`));
      t.true(siblingCount(stored) <= 2);
      // The other client writes before this one reads again.
      contexts[1 - client] = contextOf(stored);
    }
  }
  const final = updateVersionSet(stored, contextOf(stored), x, written('resolved'));
  t.deepEqual(valuesOf(final), ['resolved']);
});

test('two clients that reuse the context of their own last write leave one sibling each', (t) => {
  let stored = emptyVersionSet(false, 3);
  let reads: [VersionVector, VersionVector] = [noContext, noContext];
  for (let round = 0; round < 100; round++) {
    const [first, second] = reads;
    const afterFirst = updateVersionSet(stored, first, x, written(`first ${round}`));
    stored = updateVersionSet(afterFirst, second, x, written(`second ${round}`));
    reads = [contextOf(afterFirst), contextOf(stored)];
    t.true(siblingCount(stored) <= 2);
  }
  t.deepEqual(valuesOf(stored), ['first 99', 'second 99']);
});

test('a blind write adds a sibling and replaces no existing value', (t) => {
  const one = updateVersionSet(emptyVersionSet(false, 3), noContext, y, written('one'));
  const two = updateVersionSet(one, noContext, y, written('two'));
  const three = updateVersionSet(two, noContext, x, written('three'));
  const four = updateVersionSet(three, noContext, z, written('four'));
  t.deepEqual(
    siblingsOf(four).map(({ actor, counter }) => [actor, counter]),
    [
      [x, 1],
      [y, 2],
      [y, 1],
      [z, 1],
    ],
  );
  t.deepEqual(valuesOf(four), ['four', 'one', 'three', 'two']);
});

test('a write replaces the versions that its context covers and keeps later ones', (t) => {
  const one = updateVersionSet(emptyVersionSet(false, 3), noContext, x, written('one'));
  const two = updateVersionSet(one, noContext, x, written('two'));
  const three = updateVersionSet(two, noContext, x, written('three'));
  const next = updateVersionSet(three, contextOf(two), x, written('next'));
  t.deepEqual(valuesOf(next), ['next', 'three']);
});

test('a write supersedes versions in its context that the coordinator has not received yet', (t) => {
  const old = updateVersionSet(emptyVersionSet(false, 3), noContext, x, written('old'));
  const newer = updateVersionSet(old, contextOf(old), x, written('newer'));
  // Sy has only the old value; the writer has read the newer one.
  const next = updateVersionSet(old, contextOf(newer), y, written('next'));
  t.deepEqual(valuesOf(next), ['next']);
  t.deepEqual(contextOf(next), [
    { actor: x, counter: 2 },
    { actor: y, counter: 1 },
  ]);
  t.is(mergeVersionSets(newer, next), next);
});

test('a tombstone coexists with a concurrent write, and a later write replaces it', (t) => {
  const value = updateVersionSet(emptyVersionSet(false, 3), noContext, x, written('value'));
  const tombstone = { value: null, timestamp: 0 };
  const deleted = updateVersionSet(value, contextOf(value), y, tombstone);
  t.deepEqual(valuesOf(mergeVersionSets(value, deleted)), [null]);
  const concurrent = updateVersionSet(value, contextOf(value), z, written('kept'));
  t.deepEqual(valuesOf(mergeVersionSets(deleted, concurrent)), ['kept', null]);
  const again = updateVersionSet(deleted, contextOf(deleted), x, written('again'));
  t.deepEqual(valuesOf(mergeVersionSets(again, deleted)), ['again']);
});

test('merging version sets returns the dominating argument without copying it', (t) => {
  const empty = emptyVersionSet(false, 3);
  const one = updateVersionSet(empty, noContext, x, written('one'));
  const same = updateVersionSet(empty, noContext, x, written('one'));
  const two = updateVersionSet(one, contextOf(one), y, written('two'));
  t.is(mergeVersionSets(one, empty), one);
  t.is(mergeVersionSets(empty, one), one);
  t.is(mergeVersionSets(one, same), one);
  t.is(mergeVersionSets(same, one), same);
  t.is(mergeVersionSets(one, two), two);
  t.is(mergeVersionSets(two, one), two);
});

test('last-writer-wins: a write from a slow clock still supersedes the value that it read', (t) => {
  const empty = emptyVersionSet(true, 3);
  const early = updateVersionSet(empty, noContext, z, written('early', 100));
  const fast = updateVersionSet(empty, noContext, x, written('fast', 200));
  // A client reads `fast` and writes through Sy, whose clock is far behind and which knows nothing of the key.
  const slow = updateVersionSet(empty, contextOf(fast), y, written('slow', 50));
  t.is(timestampOf(slow), 201);

  // If `slow` kept timestamp 50, it would replace `fast` but lose to `early`, which loses to
  // `fast`. That cycle would make the winner depend on the merge order.
  const sets = [early, fast, slow];
  for (const [first, second, third] of [
    [0, 1, 2],
    [0, 2, 1],
    [1, 0, 2],
    [1, 2, 0],
    [2, 0, 1],
    [2, 1, 0],
  ] as const) {
    const merged = mergeVersionSets(mergeVersionSets(sets[first]!, sets[second]!), sets[third]!);
    t.deepEqual(valuesOf(merged), ['slow']);
    t.deepEqual(contextOf(merged), [
      { actor: x, counter: 200 },
      { actor: y, counter: 201 },
      { actor: z, counter: 100 },
    ]);
  }
});

test('last-writer-wins: the greater actor ID breaks a timestamp tie', (t) => {
  const empty = emptyVersionSet(true, 3);
  const lesser = updateVersionSet(empty, noContext, x, written('lesser', 100));
  const greater = updateVersionSet(empty, noContext, y, written('greater', 100));
  t.deepEqual(valuesOf(mergeVersionSets(lesser, greater)), ['greater']);
  t.deepEqual(valuesOf(mergeVersionSets(greater, lesser)), ['greater']);
});

test("last-writer-wins: a blind write replaces the coordinator's value even with an older clock", (t) => {
  const fast = updateVersionSet(emptyVersionSet(true, 3), noContext, x, written('fast', 200));
  const next = updateVersionSet(fast, noContext, y, written('next', 50));
  t.deepEqual(valuesOf(next), ['next']);
  t.is(mergeVersionSets(fast, next), next);
  t.is(timestampOf(emptyVersionSet(true, 3)), 0);
});

test('merging a last-writer-wins record with a record that has siblings keeps only the last write', (t) => {
  const plain = updateVersionSet(emptyVersionSet(false, 3), noContext, x, written('plain'));
  const siblings = updateVersionSet(plain, noContext, y, written('another'));
  const timed = updateVersionSet(emptyVersionSet(true, 3), noContext, z, written('timed', 100));
  for (const merged of [mergeVersionSets(siblings, timed), mergeVersionSets(timed, siblings)]) {
    t.true(merged.lastWriterWins);
    t.deepEqual(valuesOf(merged), ['timed']);
    t.is(contextOf(merged).length, 3);
  }
});

test('a version counter cannot exceed Number.MAX_SAFE_INTEGER', (t) => {
  const context = [{ actor: x, counter: Number.MAX_SAFE_INTEGER }];
  t.throws(() => updateVersionSet(emptyVersionSet(false, 3), context, x, written('a')), {
    instanceOf: AssertionError,
  });
});

test('version sets differ if their versions, values, expiry times or conflict modes differ', (t) => {
  const empty = emptyVersionSet(false, 3);
  const one = updateVersionSet(empty, noContext, x, written('one'));
  const different = [
    empty,
    emptyVersionSet(true, 3),
    updateVersionSet(empty, noContext, x, written('two')),
    updateVersionSet(empty, noContext, x, { value: null, timestamp: 0 }),
    updateVersionSet(empty, noContext, y, written('one')),
    updateVersionSet(one, contextOf(one), x, written('one')),
    updateVersionSet(empty, [{ actor: y, counter: 1 }], x, written('one')),
    updateVersionSet(empty, noContext, x, { ...written('one'), expiresMs: 1 }),
  ];
  for (const other of different) {
    t.false(isEqualVersionSet(one, other));
    t.notDeepEqual(encodeVersionSet(one), encodeVersionSet(other));
  }
  t.true(isEqualVersionSet(one, updateVersionSet(empty, noContext, x, written('one'))));
  t.false(isEqualVersionSet(empty, emptyVersionSet(true, 3)));
});

test('an expired sibling is dropped, and a merge does not resurrect it', (t) => {
  const empty = emptyVersionSet(false, 3);
  const early = updateVersionSet(empty, noContext, x, { ...written('early'), expiresMs: 10 });
  const both = updateVersionSet(early, noContext, y, { ...written('late'), expiresMs: 20 });
  t.is(withoutExpired(both, 9), both);
  t.deepEqual(valuesOf(withoutExpired(both, 10)), ['late']);
  t.deepEqual(contextOf(withoutExpired(both, 20)), contextOf(both));
  t.deepEqual(valuesOf(mergeVersionSets(withoutExpired(both, 10), early)), ['late']);
  const deletion = { value: null, timestamp: 0 };
  const kept = updateVersionSet(both, noContext, z, written('kept'));
  const deleted = updateVersionSet(both, contextOf(both), z, deletion);
  t.deepEqual([early, both, kept, deleted, empty].map(expiryOf), [10, 20, NO_EXPIRY, 0, 0]);
  t.is(expiryOf(updateVersionSet(both, contextOf(early), z, deletion)), 20);
});

test('a version set with one sibling is encoded compactly and decoded without copying', (t) => {
  const one = updateVersionSet(emptyVersionSet(false, 3), noContext, x, written('v'.repeat(100)));
  const bytes = encodeVersionSet(one);
  t.is(bytes.length, 109);
  const decoded = decodeVersionSet(bytes);
  t.true(isEqualVersionSet(decoded, one));
  t.is(siblingsOf(decoded)[0]!.value!.buffer, bytes.buffer);
});

test('decoding a malformed version set throws MalformedError', (t) => {
  for (const [bytes, message] of [
    [[], /unexpected end of data/],
    [[0x0f, 0, 0], /unknown format/],
    [[0x14, 0, 0], /unknown format/],
    [[0x12, 3, 0, 0], /nothing expires/],
    [[0x12, 3, 1, 5, 2, 1, 0, 0, 1, 0], /nothing expires/],
    [[0x10, 3], /unexpected end of data/],
    [[0x10, 0, 0, 0], /without copies/],
    [[0x10, 3, 0, 0, 0], /after the end/],
    [[0x10, 3, 0, 1, 0, 0, 0], /unknown actor/],
    [[0x10, 3, 1, 5, 2, 1, 0, 2, 0], /dot out of range/],
    [[0x10, 3, 1, 5, 2, 2, 0, 1, 0, 0, 0, 0], /siblings out of order/],
    [[0x10, 3, 1, 5, 2, 2, 0, 1, 0, 0, 1, 0], /siblings out of order/],
    [[0x10, 3, 2, 5, 2, 6, 2, 2, 1, 0, 0, 0, 0, 0], /siblings out of order/],
    [[0x11, 3, 1, 5, 2, 2, 0, 0, 0, 0, 1, 0], /more than one last writer/],
    [[0x10, 3, 1, 5, 2, 1, 0, 0, 3, 9], /unexpected end of data/],
    [[0x10, 3, 1, 5, 0, 0], /zero/],
  ] as const) {
    t.throws(() => decodeVersionSet(Uint8Array.from(bytes)), {
      instanceOf: MalformedError,
      message,
    });
  }
});

test('the replication factor of an encoded version set can be raised but never lowered', (t) => {
  const set = updateVersionSet(emptyVersionSet(false, 3), noContext, x, written('v'));
  const bytes = encodeVersionSet(set);
  const before = bytes.slice();
  for (const n of [1, 3]) t.is(withReplicationFactor(bytes, n), bytes);
  t.deepEqual(
    withReplicationFactor(bytes, 5),
    encodeVersionSet(mergeVersionSets(set, emptyVersionSet(false, 5))),
  );
  t.deepEqual(bytes, before);
});
