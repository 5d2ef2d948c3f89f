/** Mutants of maps, which break the atomicity of updates, transactions, indexes or watches. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { quorums } from '../bucket-plans.ts';
import { busyMap, fullDisks } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

const unfinished = 'lib/maps/sequencer/intents/unfinished-changes.ts';
const writer = 'lib/maps/sequencer/commit/committer.ts';
const pipeline = 'lib/maps/sequencer/pipeline/pipeline.ts';
const indexes = 'lib/maps/sequencer/index/item-indexes.ts';
const inDoubtWrites = 'lib/maps/sequencer/recovery/in-doubt-writes.ts';
const requests = 'lib/maps/sequencer/requests/item-requests.ts';
const reads = 'lib/maps/sequencer/reads/linearizable-reads.ts';
const queue = 'lib/core/base/key-queue.ts';
const recovery = 'lib/maps/sequencer/recovery/recovery.ts';
const replay = 'lib/maps/sequencer/intents/replay.ts';

/** Lost messages and a short timeout leave many writes in doubt. */
const timeouts: Partial<Plan> = {
  ...busyMap,
  faults: ['loss'],
  loss: 0.4,
  timeoutMs: 100,
  hedgeAfterMs: 1,
  durationMs: 8_000,
};

/** Changes queue up behind each other, and process crashes discard the writes in flight. */
const contended: Partial<Plan> = {
  ...busyMap,
  faults: ['delay'],
  latencyMs: 1,
  jitterMs: 2,
  operationsPerSecond: 1_000,
  mapSessions: 16,
  durationMs: 4_000,
};

/** Each record is on one of three nodes, so a full disk often rejects only some writes of an operation. */
const partialWrites: Partial<Plan> = {
  ...fullDisks,
  ...quorums(1, 1, 1),
  faultsPerSecond: 4,
  durationMs: 20_000,
};

/** Random runs rarely leave a write on exactly one replica when its process dies. */
const inDoubtRead = {
  file: 'test/sim/map-in-doubt-writes.test.ts',
  title: 'get: an in-doubt write of a crashed process is visible from the first read on, or never',
};

export const mapMutants: readonly Mutant[] = [
  {
    id: 'batched-write-is-acknowledged-early',
    bug: 'batched changes are acknowledged before their write is durable',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: pipeline,
        replace: 'if (isShared) onSharedCommit?.(writes.length);',
        by: "if (isShared) for (const change of changes) change.end('done');",
      },
    ],
    plan: contended,
  },
  {
    id: 'batch-reports-an-unstored-value',
    bug: 'a read or a failed condition in a batch returns a value that a power loss can still undo',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: 'lib/maps/sequencer/pipeline/change-runner.ts',
        replace: 'isRead && pipeline.conflictsOf(change).length === 0',
        by: 'isRead',
      },
    ],
    plan: contended,
  },
  {
    id: 'batched-write-is-cached-early',
    bug: 'reads find the value of a batched write in the cache before it is durable',
    checkers: ['test'],
    changes: [
      {
        file: writer,
        replace: '    let newest: number;',
        by: '    tracker.commit(commit);\n    let newest: number;',
      },
    ],
    test: {
      file: 'test/sim/map-hot-keys.test.ts',
      title: 'a read does not return a batched write',
    },
  },
  {
    id: 'write-in-doubt-is-forgotten',
    bug: 'the next change of an item starts without completing an in-doubt write to it',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: unfinished,
        replace: '    yield* unfinished.complete(settings);\n',
        by: '',
      },
    ],
    plan: timeouts,
  },
  {
    id: 'read-recalls-a-replaced-write',
    bug: 'a read returns the cached write that an earlier read found, although the item has changed since',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: reads,
        replace: 'export class LinearizableReads {',
        by: 'export class LinearizableReads {\n  private readonly firstReads: Record<string, FoundItem | null> = {};',
      },
      {
        file: reads,
        replace: 'rows.get(location.recordKey, this.lookupOf(settings));',
        by: '(this.firstReads[location.recordKey] ??= rows.get(location.recordKey, this.lookupOf(settings)));',
      },
    ],
    plan: busyMap,
  },
  {
    id: 'change-in-doubt-is-not-told',
    bug: 'watches are not notified of an in-doubt write that is completed after its caller gave up',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: writer,
        replace: 'else this.finish(commit, cleanups, settings);',
        by: 'else this.options.tracker.abort(commit);',
      },
    ],
    plan: timeouts,
  },
  {
    id: 'change-is-told-too-soon',
    bug: 'watches are notified of a write before it is stored, although it can still fail',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: writer,
        replace: '    let newest: number;',
        by: '    this.finish(commit, cleanups, settings);\n    let newest: number;',
      },
      {
        file: writer,
        replace: '    this.finish(commit, cleanups, settings);\n    return true;',
        by: '    return true;',
      },
    ],
    plan: timeouts,
  },
  {
    id: 'entry-is-not-awaited',
    bug: 'an item is written without waiting until its index entry is stored',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: indexes,
        replace: 'yield* this.options.requests.storeAll(added, entry, settings);',
        by: 'runInBackground(this.options.requests.storeAll(added, entry, settings));',
      },
    ],
    // Each round retries the backfill of the indexes, which a fault may have interrupted.
    plan: { ...partialWrites, rounds: 10 },
  },
  {
    id: 'later-index-counts-as-whole',
    bug: 'an index that is declared during the backfill of another one is marked complete with it',
    checkers: ['I29'],
    isBulk: true,
    changes: [
      {
        file: 'lib/maps/contract/format/map-index.ts',
        replace: 'if (!ids.includes(index.id))',
        by: 'if (ids.length === 0)',
      },
    ],
    plan: busyMap,
  },
  {
    id: 'unindexable-write-keeps-index',
    bug: 'an index is completed without an unindexable item that was written during its backfill',
    checkers: ['test'],
    changes: [
      {
        file: indexes,
        replace: 'if (failed !== undefined) yield* indexes.fail(map.name, failed, settings);',
        by: '',
      },
    ],
    test: {
      file: 'test/sim/index-interruptions.test.ts',
      title: 'an unindexable write during a backfill',
    },
  },
  {
    id: 'second-queue-for-a-key',
    bug: 'a key counts as unlocked once the last waiter in its queue has started, so two changes run concurrently',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: queue,
        replace: 'if (this.waitLists.has(key)) return false;',
        by: 'if (this.waitLists.get(key) === UNCONTENDED || this.waitLists.get(key)?.first) return false;',
      },
      {
        file: queue,
        replace:
          'const waitList = this.waitLists.get(key)!;\n      if (waitList === UNCONTENDED) {\n        this.unlock',
        by: 'const waitList = this.waitLists.get(key) ?? UNCONTENDED;\n      if (waitList === UNCONTENDED) {\n        this.unlock',
      },
    ],
    plan: contended,
  },
  {
    id: 'old-write-replaces-newer',
    bug: 'a retried write overwrites newer writes, for example when a transaction is replayed',
    checkers: ['test'],
    changes: [
      {
        file: requests,
        replace:
          '    if (found.sequenceNumber >= write.sequenceNumber)\n      yield* this.writeBack(location, found, settings);\n    else yield* this.store(location, write, settings);',
        by: '    const sequenceNumber = Math.max(write.sequenceNumber, found.sequenceNumber + 1);\n    yield* this.store(location, { ...write, sequenceNumber }, settings);',
      },
    ],
    test: {
      file: 'test/sim/transaction-entries.test.ts',
      title: 'a replay neither shortens nor restores',
    },
  },
  {
    id: 'transaction-without-intent',
    bug: 'a transaction writes its items before its intent, so a crash leaves it partly applied',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: writer,
        replace: '    const intent = log.append(writes, settings);\n',
        by: '    yield* this.options.requests.storeEach(writes, settings);\n    const intent = log.append(writes, settings);\n',
      },
    ],
    plan: partialWrites,
  },
  {
    id: 'items-are-sent-with-the-intent',
    bug: 'a transaction sends its items together with its intent, so an item can survive a crash that the intent does not',
    checkers: ['test'],
    changes: [
      {
        file: writer,
        replace: '    const intent = log.append(writes, settings);\n',
        by: '    const intent = log.append(writes, settings);\n    runInBackground(this.options.requests.storeEach(items, settings));\n',
      },
    ],
    test: {
      file: 'test/sim/map-transactions.test.ts',
      title: 'its process crashes before the intent is stored',
    },
  },
  {
    id: 'replay-skips-a-failed-group',
    bug: 'recovery forgets the writes of a large transaction that follow a group which has failed',
    checkers: ['test'],
    changes: [{ file: replay, replace: 'unreplayed.push(...group);', by: 'continue;' }],
    test: { file: 'test/sim/large-transactions.test.ts', title: 'recovery resumes a replay' },
  },
  {
    id: 'skipped-item-keeps-no-entries',
    bug: 'a write omits the unchanged entries of an item that an earlier release did not index',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/index/item-indexes.ts',
        replace: 'isSkipped ? null : oldEntries',
        by: 'oldEntries',
      },
    ],
    test: {
      file: 'test/sim/large-array-indexes.test.ts',
      title: 'that the backfill of an earlier release skipped',
    },
  },
  {
    id: 'intent-outlives-a-delete',
    bug: 'a deleted item is garbage-collected while an intent still has its value, so a replay resurrects it',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/gc-retention.ts',
        replace: 'isItemKey(key) && intended.has(key)',
        by: 'false',
      },
    ],
    test: {
      file: 'test/sim/map-transactions.test.ts',
      title: 'resurrects an item that was removed by a delete',
    },
  },
  {
    id: 'dead-process-writes-later',
    bug: 'an in-doubt write of a crashed process appears after the next process has read the item',
    checkers: ['test'],
    changes: [
      {
        file: recovery,
        replace:
          '    if (!sequenceNumbers.isClean || isSetBack) inDoubtWrites.begin(sequenceNumbers.earlierMax);\n',
        by: '',
      },
    ],
    test: inDoubtRead,
  },
  {
    id: 'silent-node-has-a-write',
    bug: 'a node that is unreachable during recovery later brings back an in-doubt write that no other node had',
    checkers: ['test'],
    changes: [
      {
        file: inDoubtWrites,
        replace: 'if (stored.sequenceNumber > this.earlierMax)',
        by: 'if (true)',
      },
    ],
    test: inDoubtRead,
  },
  {
    id: 'rewrite-hides-in-doubt-write',
    bug: 'a read on a full disk trusts an interrupted rewrite although another replica has an in-doubt write',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/recovery/full-disk-reads.ts',
        replace: 'majority.every((write) => hasSameValue(write, newest))',
        by: 'majority.some((write) => hasSameValue(write, newest))',
      },
    ],
    test: { file: 'test/sim/map-full-disk.test.ts', title: 'hides an in-doubt write' },
  },
  {
    id: 'bulk-update-resurrects-item',
    bug: 'updateMany() writes an item that was deleted after its scan',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/api/bulk/update-many.ts',
        replace: '=== null) next = null;',
        by: '=== null) next = proposed;',
      },
    ],
    test: {
      file: 'test/sim/many-items.test.ts',
      title: 'does not bring back an item that is deleted after its scan',
    },
  },
  {
    id: 'warm-up-changes-versions',
    bug: 'the short timeouts of a warm-up make crash recovery rewrite items',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/cluster/warm-up.ts',
        replace: 'recordKey }, settings)',
        by: 'recordKey }, { ...settings, timeoutMs: endMs - time.nowMs })',
      },
    ],
    test: {
      file: 'test/sim/map-in-doubt-writes.test.ts',
      title: 'a warm-up that reaches its time limit after a crash changes no version',
    },
  },
];
