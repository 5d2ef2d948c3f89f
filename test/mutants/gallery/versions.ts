/** Mutants of versioning and merging: lost writes, spurious siblings and reused dots. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy, laggingReplicas, quorums } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const replica = 'actors/replica/replica.ts';
const versionSet = 'lib/core/clock/version-set.ts';
const hybridClock = 'lib/core/clock/hybrid-clock.ts';

/** Many writes use an earlier context. Reads may be stale, so a loss is detected after recovery. */
const staleContexts: Partial<Plan> = {
  ...healthy,
  ...quorums(3, 1, 1),
  blindShare: 0.3,
  staleShare: 0.6,
};

export const versionMutants: readonly Mutant[] = [
  {
    id: 'write-replaces-unseen',
    bug: 'a write replaces siblings that its writer has not read',
    checkers: ['I1', 'I7'],
    changes: [
      {
        file: versionSet,
        replace: 'const kept = set.siblings.filter((other) => !covers(context, other));',
        by: 'const kept = set.siblings.filter((other) => !covers(known, other));',
      },
    ],
    plan: staleContexts,
  },
  {
    id: 'set-keeps-siblings',
    bug: 'a replacing write keeps the siblings that its coordinator stores',
    checkers: ['I2', 'I5'],
    changes: [
      {
        file: replica,
        replace:
          'const replaced = put.isReplacing ? joinVectors(put.context, known) : put.context;',
        by: 'const replaced = put.context;',
      },
    ],
    plan: { ...healthy, keys: 1, setShare: 0.5 },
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
    plan: staleContexts,
  },
  {
    id: 'clock-truncation',
    bug: 'a version vector is truncated, so a descendant looks concurrent with its ancestor',
    checkers: ['I5', 'I2', 'I6', 'assertion'],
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
    // Five coordinators give a vector enough entries to be truncated.
    plan: { ...laggingReplicas, ...quorums(5, 3, 3), nodes: 5 },
  },
  {
    id: 'merge-takes-incoming',
    bug: 'a replica node overwrites its record with the incoming one instead of merging them',
    checkers: ['I1', 'I6', 'I8', 'I7', 'I10', 'assertion'],
    changes: [
      {
        file: replica,
        replace:
          'const joined = current === null ? incoming : mergeVersionSets(current, incoming);',
        by: 'const joined = incoming;',
      },
    ],
    plan: laggingReplicas,
  },
  {
    id: 'merge-keeps-both',
    bug: 'a merge keeps versions that the other record has superseded',
    checkers: ['I5', 'I2'],
    changes: [
      {
        file: versionSet,
        replace: 'if (order < 0 && !covers(b.vector, siblingA!)) kept.push(siblingA!);',
        by: 'if (order < 0) kept.push(siblingA!);',
      },
    ],
    plan: laggingReplicas,
  },
  {
    id: 'merge-drops-concurrent',
    bug: 'a merge drops siblings that only the other record has',
    checkers: ['I1', 'I8', 'I7'],
    changes: [
      {
        file: versionSet,
        replace: 'if (order > 0 && !covers(a.vector, siblingB!)) kept.push(siblingB!);',
        by: '',
      },
    ],
    plan: laggingReplicas,
  },
  {
    id: 'tombstone-loses',
    bug: 'a merge drops a tombstone in favor of the value that it deleted',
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
    plan: {
      ...laggingReplicas,
      ...quorums(3, 1, 1),
      keys: 100,
      deleteShare: 0.5,
      blindShare: 0,
      staleShare: 0,
    },
  },
  {
    id: 'tombstone-forgets',
    bug: 'a write to a deleted key starts a new history',
    checkers: ['I6', 'I1', 'I13', 'I17'],
    changes: [
      {
        file: replica,
        replace: 'const empty = emptyVersionSet(lastWriterWins, replicationFactor);',
        by: `const empty = emptyVersionSet(lastWriterWins, replicationFactor);
  if (set?.siblings.every(({ value }) => value === null) === true) return empty;`,
      },
    ],
    plan: { ...staleContexts, deleteShare: 0.5 },
  },
  {
    id: 'reply-hides-siblings',
    bug: 'the context returned by a write covers unread siblings, which the next write then replaces',
    checkers: ['I1'],
    changes: [
      {
        file: replica,
        replace: 'const seen = isOnlyValue(updated, dot) ? vector : [];',
        by: 'const seen = vector;',
      },
    ],
    plan: staleContexts,
  },
  {
    id: 'double-coordination',
    bug: 'a replica node assigns a new dot to a write that already has one',
    checkers: ['I3', 'I6', 'I5'],
    changes: [
      {
        file: replica,
        replace:
          'const joined = current === null ? incoming : mergeVersionSets(current, incoming);',
        by: `const [first] = incoming.siblings;
    const held = current ?? emptyVersionSet(incoming.lastWriterWins, incoming.replicationFactor);
    const joined =
      first === undefined || incoming.lastWriterWins
        ? mergeVersionSets(held, incoming)
        : updateVersionSet(held, contextOf(incoming), this.options.floor.actor, { ...first, timestamp: 0 });`,
      },
    ],
    plan: laggingReplicas,
  },
  {
    id: 'repeated-write-counts-twice',
    bug: 'a replica node treats a redelivered write as a new write',
    checkers: ['I10', 'I3', 'I6', 'I5'],
    changes: [
      {
        file: replica,
        replace: 'if (isKnown && hintFor === null) return this.confirmStored(partition, key);',
        by: '',
      },
      {
        file: replica,
        replace:
          'const joined = current === null ? incoming : mergeVersionSets(current, incoming);',
        by: `const [first] = incoming.siblings;
    const isRepeated = current !== null && mergeVersionSets(current, incoming) === current;
    const joined =
      isRepeated && first !== undefined && hintFor === null && !incoming.lastWriterWins
        ? updateVersionSet(current, [], this.options.floor.actor, { ...first, timestamp: 0 })
        : current === null
          ? incoming
          : mergeVersionSets(current, incoming);`,
      },
    ],
    plan: healthy,
  },
  {
    id: 'wall-clock-timestamps',
    bug: 'last-writer-wins uses only the wall clock, so a write can be older than the one that it replaces',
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
    plan: { ...healthy, lastWriterWins: true, faults: ['clock-skew', 'clock-jump'] },
  },
];
