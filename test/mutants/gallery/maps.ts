/** Mutants of maps: items that are changed in one step. */
import { type Mutant, threeCopies } from '../mutant.ts';

const sequencer = 'lib/api/map/sequencer.ts';
const unfinished = 'lib/api/map/unfinished-changes.ts';
const writer = 'lib/api/map/change-writer.ts';
const indexes = 'lib/api/map/index/item-indexes.ts';
const leftovers = 'lib/api/map/in-doubt-writes.ts';
const requests = 'lib/api/map/item-requests.ts';
const queue = 'lib/core/base/key-queue.ts';
const recovery = 'lib/api/map/recovery.ts';
const transaction = 'lib/api/map/transaction.ts';

/** Many sessions on a few items, with all that makes them fail. */
const items = {
  ...threeCopies,
  strict: true,
  mapSessions: 8,
  operationsPerSecond: 200,
  durationMs: 4_000,
  timeoutMs: 400,
  clientSentCountMax: 1024,
  clientHeldCountMax: 262_144,
  faults: ['loss', 'crash', 'partition', 'pause'] as const,
  loss: 0.2,
};

/** Messages take a while, so a process dies when some copies of a write are made. */
const slow = {
  ...items,
  faults: ['delay'] as const,
  latencyMs: 2,
  jitterMs: 2,
  readRepairSample: 0,
  antiEntropyMs: 5_000,
  timeoutMs: 2_000,
};

export const mapMutants: readonly Mutant[] = [
  {
    id: 'write-in-doubt-is-forgotten',
    bug: 'the next change of an item begins although nobody knows whether the one before was stored',
    checkers: ['I19', 'I22'],
    changes: [
      {
        file: unfinished,
        replace: '      yield* unfinished.complete(settings);\n',
        by: '',
      },
    ],
    plan: items,
    seedCountMax: 200,
  },
  {
    id: 'read-recalls-a-replaced-write',
    bug: 'a read is answered from a write that an earlier read has found, although the item has changed since',
    checkers: ['I19'],
    changes: [
      {
        file: sequencer,
        replace: 'const latest = this.latest.peek(location.recordKey);',
        by: 'const latest = ((this.recalled ??= {})[location.recordKey] ??= this.latest.peek(location.recordKey));',
      },
    ],
    plan: { ...items, faults: ['pause'], loss: 0 },
    seedCountMax: 10,
  },
  {
    id: 'change-in-doubt-is-not-told',
    bug: 'who watches an item is not told of a write that was finished after its caller had given up',
    checkers: ['I22'],
    changes: [
      {
        file: writer,
        replace: 'written.write, context, settings);\n    this.options.changes.publish(written);',
        by: 'written.write, context, settings);',
      },
    ],
    plan: items,
    seedCountMax: 50,
  },
  {
    id: 'change-is-told-too-soon',
    bug: 'who watches an item is told of a write that is not stored yet, and may fail',
    checkers: ['I22'],
    changes: [
      {
        file: writer,
        replace:
          'const stored = yield* this.options.requests.store(location, write, context, settings);',
        by: 'this.options.changes.publish(written);\n      const stored = yield* this.options.requests.store(location, write, context, settings);',
      },
      {
        file: writer,
        replace: 'settings);\n      this.options.changes.publish(written);',
        by: 'settings);',
      },
    ],
    plan: items,
    seedCountMax: 50,
  },
  {
    id: 'entry-is-not-awaited',
    bug: 'an item is written although its entry in an index may not be stored',
    checkers: ['I23'],
    changes: [
      {
        file: indexes,
        replace:
          'yield* all(added.map(([, entryLocation]) => this.store(entryLocation, entry, settings)));',
        by: 'runInBackground(all(added.map(([, entryLocation]) => this.store(entryLocation, entry, settings))));',
      },
    ],
    plan: { ...items, nodes: 8, faults: ['partition', 'crash'], faultsPerSecond: 8 },
    seedCountMax: 300,
  },
  {
    id: 'later-index-counts-as-whole',
    bug: 'an index that was declared while another one was filled counts as whole with it',
    checkers: ['I23'],
    changes: [
      {
        file: 'lib/api/map/index/map-index.ts',
        replace: 'ids.includes(index.id) ?',
        by: 'ids.length > 0 ?',
      },
    ],
    plan: items,
    seedCountMax: 300,
  },
  {
    id: 'second-queue-for-a-key',
    bug: 'a key counts as free when the last one in its line has begun, so two change it at the same time',
    checkers: ['I19', 'I22', 'assertion'],
    changes: [
      {
        file: queue,
        replace: 'if (this.lines.has(key)) return false;',
        by: 'if (this.lines.get(key) === ALONE || this.lines.get(key)?.first) return false;',
      },
      {
        file: queue,
        replace:
          'const line = this.lines.get(key)!;\n      if (line === ALONE) {\n        this.lines',
        by: 'const line = this.lines.get(key) ?? ALONE;\n      if (line === ALONE) {\n        this.lines',
      },
    ],
    plan: items,
    seedCountMax: 50,
  },
  {
    id: 'old-write-replaces-newer',
    bug: 'a write that is tried again replaces what others wrote meanwhile, as when a transaction is carried out twice',
    checkers: ['I19'],
    changes: [
      {
        file: requests,
        replace:
          '    if (found.sequenceNumber >= write.sequenceNumber) yield* this.writeBack(location, found, settings);\n    else yield*',
        by: '    yield*',
      },
    ],
    plan: items,
    seedCountMax: 300,
  },
  {
    id: 'transaction-without-intent',
    bug: 'a transaction writes its items one by one, so a process that dies leaves half of them',
    checkers: ['I19', 'I22'],
    changes: [
      {
        file: transaction,
        replace:
          "    if (this.state === 'no' || this.state === 'maybe') yield* this.storeIntent(settings);\n",
        by: '',
      },
    ],
    plan: items,
    seedCountMax: 300,
  },
  {
    id: 'intent-outlives-a-delete',
    bug: 'an item is deleted while an intent still has its value, so a replay after tombstone garbage collection resurrects it',
    checkers: ['I19', 'I20', 'I22'],
    changes: [
      {
        file: 'lib/api/map/applied-intents.ts',
        replace: 'if (write.value === null) continue;',
        by: 'continue;',
      },
    ],
    plan: {
      ...items,
      faults: ['delay'],
      loss: 0,
      collectMs: 50,
      // A tombstone of a map is collected after a minute, or at once if its version vector is too long.
      spentCountMax: 1,
      partitions: 8,
      sessions: 1,
      latencyMs: 1,
      jitterMs: 1,
    },
    seedCountMax: 200,
  },
  {
    id: 'dead-process-writes-later',
    bug: 'a write that reached one node when its process died appears after the next process has read the item',
    checkers: ['I20'],
    changes: [
      {
        file: recovery,
        replace:
          '    if (!sequenceNumbers.isClean) inDoubtWrites.begin(sequenceNumbers.earlierMax);\n',
        by: '',
      },
    ],
    plan: slow,
    seedCountMax: 100,
  },
  {
    id: 'silent-node-has-a-write',
    bug: 'a node that cannot be reached after the death of a process brings a write that nobody else had',
    checkers: ['I20'],
    changes: [
      {
        file: leftovers,
        replace: 'const isNewest = fromAll !== null || found.sequenceNumber > this.earlierMax;',
        by: 'const isNewest = true;',
      },
    ],
    plan: slow,
    seedCountMax: 400,
  },
];
