/** Mutants that send a reply before the fsync that it depends on, or that time fsyncs wrongly. */
import type { Mutant } from '../mutant.ts';

const putRounds = 'test/sim/put-rounds.test.ts';
const pendingFsyncs = 'test/sim/pending-fsyncs.test.ts';

export const fsyncMutants: readonly Mutant[] = [
  {
    id: 'coordinator-ignores-pending-write',
    bug: 'a coordinator returns a record that it has not fsynced',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/reads/get-coordinator.ts',
        replace: 'pending.awaitedCommit(message.partition, message.key)',
        by: '0',
      },
    ],
    test: { file: pendingFsyncs, title: 'pending write on the coordinator' },
  },
  {
    id: 'replica-ignores-pending-write',
    bug: 'a replica returns a record that it has not fsynced',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/replica-server.ts',
        replace: 'pending.awaitedCommit(question.partition, question.key)',
        by: '0',
      },
    ],
    test: { file: pendingFsyncs, title: 'pending write on another replica' },
  },
  {
    id: 'read-ignores-pending-hint',
    bug: 'a fallback node returns a hint that it has not fsynced',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/hint-table.ts',
        replace: 'this.options.pending.onChange(key);\n    this.account(partition, key, stored);',
        by: 'this.account(partition, key, stored);',
      },
    ],
    test: { file: pendingFsyncs, title: 'pending hint' },
  },
  {
    id: 'pending-write-forgotten-early',
    bug: 'a node forgets a pending write before its fsync, so a read returns it',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/pending-writes.ts',
        replace: ' && this.olderNumber <= this.store.durableNumber',
        by: '',
      },
    ],
    test: { file: pendingFsyncs, title: 'after many other keys are written' },
  },
  {
    id: 'acknowledged-with-earlier-fsync',
    bug: 'an fsync releases the acknowledgments of commits that were made after it began',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/runtime/turn.ts',
        replace: 'const { length } = cell.outboxMessages;',
        by: 'const { length } = cell.outboxCommits.fill(0);',
      },
    ],
    test: { file: pendingFsyncs, title: 'an fsync releases only' },
  },
  {
    id: 'put-waits-for-two-rounds',
    bug: 'the replica nodes on a thread store a write only after the fsync of its coordinator',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/runtime/turn.ts',
        replace: 'this.runNodes(hasWrite, countMax, wallMs);',
        by: '',
      },
    ],
    test: { file: putRounds, title: 'share one fsync' },
  },
  {
    id: 'put-response-before-own-fsync',
    bug: 'a coordinator counts its own replica, but responds before that replica is durable',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/writes/put-coordinator.ts',
        replace: ' + Number(store.hasUncommitted)',
        by: '',
      },
    ],
    test: { file: pendingFsyncs, title: 'an fsync releases only' },
  },
  {
    id: 'busy-thread-counts-as-slow-disk',
    bug: 'a node reports a slow disk because its thread noticed the end of an fsync late',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/store/fsync-timer.ts',
        replace: 'Math.min(elapsedMs, UNOBSERVED_MS_MAX)',
        by: 'elapsedMs',
      },
    ],
    test: { file: 'test/unit/store/fsync-timer.test.ts', title: 'a busy thread' },
  },
];
