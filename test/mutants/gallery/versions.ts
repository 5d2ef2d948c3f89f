/**
 * Mutants of versions and their merging: lost writes, siblings that should not be there, dots that
 * are used twice.
 */
import { type Mutant, threeCopies, weakQuorums } from '../mutant.ts';

const replica = 'actors/replica/replica.ts';
const versionSet = 'lib/core/clock/version-set.ts';
const hybridClock = 'lib/core/clock/hybrid-clock.ts';

export const versionMutants: readonly Mutant[] = [
  {
    id: 'write-replaces-unseen',
    bug: 'a write replaces siblings that its writer has not seen',
    checkers: ['I1', 'I7'],
    changes: [
      {
        file: versionSet,
        replace: 'const kept = set.siblings.filter((other) => !covers(context, other));',
        by: 'const kept = set.siblings.filter((other) => !covers(known, other));',
      },
    ],
    plan: weakQuorums,
    seedCountMax: 100,
  },
  {
    id: 'set-keeps-siblings',
    bug: 'a replacing write leaves what its coordinator holds beside it',
    checkers: ['I2', 'I5'],
    changes: [
      {
        file: replica,
        replace:
          'const replaced = put.isReplacing ? joinVectors(put.context, known) : put.context;',
        by: 'const replaced = put.context;',
      },
    ],
    plan: { ...threeCopies, keys: 1, setShare: 0.5 },
    seedCountMax: 20,
  },
  {
    id: 'sibling-explosion',
    bug: 'siblings have no dots: a write keeps all of them unless its context covers the whole vector',
    checkers: ['I5', 'I2'],
    changes: [
      {
        file: versionSet,
        replace: 'const kept = set.siblings.filter((other) => !covers(context, other));',
        by: 'const kept = isEqualVector(known, context) ? [] : [...set.siblings];',
      },
    ],
    seedCountMax: 100,
  },
  {
    id: 'clock-truncation',
    bug: 'a version vector is cut to its last entries, so that a descendant looks concurrent',
    checkers: ['I5', 'I2', 'I6'],
    changes: [
      {
        file: versionSet,
        replace: 'if (kept.length === 0) return { ...updated, siblings: [added] };',
        by: `if (kept.length === 0) {
    const first = vector.length - 2;
    const cut = vector.filter((entry, index) => entry.actor === actor || index >= first);
    return { ...updated, vector: cut, siblings: [added] };
  }`,
      },
    ],
    seedCountMax: 200,
  },
  {
    id: 'merge-takes-incoming',
    bug: 'a replica overwrites its record with the one that comes instead of merging them',
    checkers: ['I1', 'I6', 'I8', 'I7', 'I10'],
    changes: [
      {
        file: replica,
        replace: 'const merged = current === null ? incoming : syncVersionSets(current, incoming);',
        by: 'const merged = incoming;',
      },
    ],
    seedCountMax: 100,
  },
  {
    id: 'merge-keeps-both',
    bug: 'a merge keeps versions that the other side has replaced',
    checkers: ['I5', 'I2'],
    changes: [
      {
        file: versionSet,
        replace: 'if (order < 0 && !covers(b.vector, siblingA!)) kept.push(siblingA!);',
        by: 'if (order < 0) kept.push(siblingA!);',
      },
    ],
    seedCountMax: 100,
  },
  {
    id: 'merge-drops-concurrent',
    bug: 'a merge drops siblings that only the other side has',
    checkers: ['I1', 'I8', 'I7'],
    changes: [
      {
        file: versionSet,
        replace: 'if (order > 0 && !covers(a.vector, siblingB!)) kept.push(siblingB!);',
        by: '',
      },
    ],
    seedCountMax: 100,
  },
  {
    id: 'tombstone-loses',
    bug: 'a merge drops a tombstone for the value that it replaced',
    checkers: ['I2', 'I1'],
    changes: [
      {
        file: versionSet,
        replace: 'const siblings = lastWriterWins ? lastWriter(a, b) : survivors(a, b);',
        by: `const isDeleted = (set: VersionSet) => set.siblings.every(({ value }) => value === null);
  const [first, second] = isDeleted(a) ? [b, a] : [a, b];
  const isLost =
    !isDeleted(first) &&
    isDeleted(second) &&
    first.siblings.every((sibling) => covers(second.vector, sibling));
  const siblings = lastWriterWins ? lastWriter(a, b) : isLost ? first.siblings : survivors(a, b);`,
      },
    ],
    plan: { ...weakQuorums, deleteShare: 0.5, keys: 12, operationsPerSecond: 20 },
    seedCountMax: 100,
  },
  {
    id: 'tombstone-forgets',
    bug: 'a key that is written again after its delete begins a new history',
    checkers: ['I6', 'I1', 'I13', 'I17'],
    changes: [
      {
        file: replica,
        replace: 'const empty = emptyVersionSet(lastWriterWins, replicationFactor);',
        by: `const empty = emptyVersionSet(lastWriterWins, replicationFactor);
  if (set?.siblings.every(({ value }) => value === null) === true) return empty;`,
      },
    ],
    seedCountMax: 200,
  },
  {
    id: 'reply-hides-siblings',
    bug: 'the context of a write covers siblings that the writer has not seen, and its next write replaces them',
    checkers: ['I1'],
    changes: [
      {
        file: replica,
        replace: 'const seen = isAlone(updated, dot) ? vector : [];',
        by: 'const seen = vector;',
      },
    ],
    plan: { ...weakQuorums, sessionShare: 0 },
    seedCountMax: 200,
  },
  {
    id: 'double-coordination',
    bug: 'a replica makes a dot of its own for a write that already has one',
    checkers: ['I3', 'I6', 'I5'],
    changes: [
      {
        file: replica,
        replace: 'const merged = current === null ? incoming : syncVersionSets(current, incoming);',
        by: `const [first] = incoming.siblings;
    const held = current ?? emptyVersionSet(incoming.lastWriterWins, incoming.replicationFactor);
    const merged =
      first === undefined || incoming.lastWriterWins
        ? syncVersionSets(held, incoming)
        : updateVersionSet(held, contextOf(incoming), this.options.floor.actor, { ...first, timestamp: 0 });`,
      },
    ],
    seedCountMax: 100,
  },
  {
    id: 'repeated-write-counts-twice',
    bug: 'a write that arrives at a replica a second time counts as a new write',
    checkers: ['I10', 'I3', 'I6', 'I5'],
    changes: [
      {
        file: replica,
        replace: 'if (isKnown && hintFor === null) return this.confirmCopy(partition, key);',
        by: '',
      },
      {
        file: replica,
        replace: 'const merged = current === null ? incoming : syncVersionSets(current, incoming);',
        by: `const [first] = incoming.siblings;
    const isRepeated = current !== null && syncVersionSets(current, incoming) === current;
    const merged =
      isRepeated && first !== undefined && hintFor === null && !incoming.lastWriterWins
        ? updateVersionSet(current, [], this.options.floor.actor, { ...first, timestamp: 0 })
        : current === null
          ? incoming
          : syncVersionSets(current, incoming);`,
      },
    ],
    plan: { nodes: 3, n: 3, r: 2, w: 2, faults: [], buggify: false },
    seedCountMax: 50,
  },
  {
    id: 'wall-clock-timestamps',
    bug: 'last writer wins by the wall clock alone: a write is older than the one that it replaces',
    checkers: ['I2', 'I6', 'I8', 'I7'],
    changes: [
      {
        file: hybridClock,
        replace: 'this.last = Math.max(this.last + 1, ticksOf(wallMs));',
        by: 'this.last = ticksOf(wallMs);',
      },
      {
        file: versionSet,
        replace: '? Math.max(sibling.timestamp, greatestCounter(known) + 1, floor + 1)',
        by: '? sibling.timestamp',
      },
      {
        file: versionSet,
        replace: 'const vector = raiseCounter(known, actor, counter);',
        by: 'const vector = joinVectors(known, [{ actor, counter }]);',
      },
    ],
    plan: { lastWriterWins: true, faults: ['clock-skew', 'clock-jump'] },
    seedCountMax: 100,
  },
];
