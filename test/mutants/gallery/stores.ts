/**
 * Mutants of stores: a store that lost something and does not notice, and answers that leave before
 * the commit.
 */
import { deletes, type Mutant } from '../mutant.ts';

const antiEntropy = 'actors/maintenance/anti-entropy.ts';
const rangeComparison = 'actors/maintenance/range-comparison.ts';
const recall = 'actors/maintenance/rejoin-check.ts';
const replica = 'actors/replica/replica.ts';
const memberProgress = 'actors/replica/member-progress.ts';
const peerMonitor = 'actors/replica/peer-monitor.ts';
const replicaServer = 'actors/request/replica-server.ts';
const versionVector = 'lib/core/clock/version-vector.ts';
const turn = 'lib/core/runtime/turn.ts';
const opening = 'lib/core/store/opening.ts';
const disk = 'lib/sim/disk/disk.ts';
const commitLog = 'workers/wal/commit-log.ts';
const fsyncScheduler = 'workers/wal/fsync-scheduler.ts';
const tableWriter = 'workers/store/table-writer.ts';

export const storeMutants: readonly Mutant[] = [
  // ------------------------------------------------------------------------------- a store that forgot
  {
    id: 'incarnation-is-constant',
    bug: 'a store that begins a new life takes the name of its old one, and makes its dots again',
    checkers: ['I6'],
    changes: [
      {
        file: versionVector,
        replace: 'return random.uint32() * 32 + random.int(32);',
        by: 'return 7;',
      },
    ],
    plan: { faults: ['crash', 'wipe'] },
    seedCountMax: 200,
  },
  {
    id: 'rolled-back-keeps-its-name',
    bug: 'a store that is known to have lost commits keeps its incarnation, and makes their dots again',
    checkers: ['I6'],
    changes: [
      {
        file: opening,
        replace: "return status !== 'opened' && status !== 'recovered';",
        by: "return status === 'created' || status === 'quarantined';",
      },
      {
        file: opening,
        replace: 'hasForgotten(report) || hasLostPower(meta, bootId)',
        by: 'hasForgotten(report)',
      },
    ],
    plan: { durability: 'normal', faults: ['power-loss', 'rot-journal'] },
    seedCountMax: 200,
  },
  {
    id: 'lost-power-keeps-its-name',
    bug: 'a store that lost power makes the dot of a write again that it forgot, and of which a copy was on its way',
    checkers: ['I6'],
    changes: [
      {
        file: opening,
        replace: 'hasForgotten(report) || hasLostPower(meta, bootId)',
        by: 'hasForgotten(report)',
      },
    ],
    plan: { durability: 'full', syncMs: 5, faults: ['power-loss'], faultsPerSecond: 8 },
    seedCountMax: 200,
  },
  {
    id: 'lost-log-is-not-missed',
    bug: 'a store whose log was cut off opens as if that had been its end',
    checkers: ['I6'],
    changes: [
      {
        file: opening,
        replace: 'if (lastNumber < highWaterMark.commitNumber) {',
        by: 'if (false) {',
      },
    ],
    plan: { nodes: 4, n: 3, r: 1, w: 3, faults: ['rot-journal'], faultsPerSecond: 8 },
    seedCountMax: 200,
  },
  {
    id: 'coordinator-trusts-its-memory',
    bug: 'a coordinator that is shown an own dot it has forgotten goes on counting, and makes forgotten dots again',
    checkers: ['scenario'],
    changes: [
      {
        file: replica,
        replace:
          'if (counterOf(put.context, actor) > Math.max(counterOf(known, actor), counterFloor)) {',
        by: 'if (false) {',
      },
    ],
    scenario: 'versions/amnesia-coordinating',
    seedCountMax: 0,
  },
  {
    id: 'siblings-without-limit',
    bug: 'a key takes more siblings than its limit',
    checkers: ['scenario'],
    changes: [
      {
        file: replica,
        replace: 'const isFull = count > this.options.siblingCountMax;',
        by: 'const isFull = false;',
      },
    ],
    scenario: 'versions/blind-writes',
    seedCountMax: 0,
  },
  {
    id: 'replica-trusts-its-memory',
    bug: 'a replica that is shown an own dot it has forgotten goes on counting, and makes forgotten dots again',
    checkers: ['scenario'],
    changes: [
      {
        file: replica,
        replace: 'if (claimed <= floor.of(partition, incoming.lastWriterWins)) return true;',
        by: 'if (claimed >= 0) return true;',
      },
    ],
    scenario: 'versions/amnesia-replicating',
    seedCountMax: 0,
  },
  {
    id: 'damaged-is-none',
    bug: 'a damaged record counts as a missing one, and the next write begins a new history',
    checkers: ['I6', 'I1', 'I8', 'I7'],
    changes: [
      {
        file: replica,
        replace: 'if (isDamaged && !floor.retireIncarnation()) return DISK_FULL;',
        by: '',
      },
    ],
    plan: { faults: ['rot-record'] },
    seedCountMax: 200,
  },
  {
    id: 'damaged-counts-as-missing',
    bug: 'a replica whose record is damaged says that it has none',
    checkers: ['scenario'],
    changes: [
      {
        file: replicaServer,
        replace: 'isCorrupt: held === CORRUPT,',
        by: 'isCorrupt: false,',
      },
    ],
    scenario: 'files/rot-only-copy',
    seedCountMax: 0,
  },
  {
    id: 'peers-are-not-believed',
    bug: 'a store that was replaced by an old backup ignores other nodes that know newer commits of it',
    checkers: ['scenario'],
    changes: [
      {
        file: peerMonitor,
        replace: 'if (!progress.isBehind(message.heard)) return;',
        by: 'return;',
      },
    ],
    scenario: 'files/restored-folder',
    seedCountMax: 0,
  },
  {
    id: 'names-a-commit-it-never-makes',
    bug: 'a coordinator that stores nothing tells others of its next commit, and later believes that it has lost it',
    checkers: ['scenario'],
    changes: [
      {
        file: memberProgress,
        replace: 'hasUncommitted ? commitNumber + 1 : commitNumber',
        by: 'commitNumber + 1',
      },
    ],
    scenario: 'quorum/write-passed-on-known',
    seedCountMax: 0,
  },
  {
    id: 'takes-part-at-once',
    bug: 'a node that has lost records takes part before the others have told it what it lost',
    checkers: ['scenario'],
    changes: [
      {
        file: recall,
        replace: 'this.unheard.size > 0 || (this.options.notes.isRejoining && !this.hasWaited);',
        by: 'false;',
      },
    ],
    scenario: 'files/restored-folder',
    seedCountMax: 0,
  },
  {
    id: 'restored-copy-is-kept',
    bug: 'a store that was replaced by an old backup keeps records that were collected since',
    checkers: ['I2', 'I5'],
    changes: [
      {
        file: replica,
        replace: 'if (notes.suspects.has(partition)) {',
        by: 'if (false) {',
      },
    ],
    plan: {
      ...deletes,
      n: 5,
      r: 1,
      w: 5,
      deleteShare: 0.3,
      operationsPerSecond: 50,
      faults: ['restore'],
      faultsPerSecond: 4,
    },
    seedCountMax: 250,
  },
  {
    id: 'epoch-is-not-told',
    bug: 'owners that compare do not hear of collections that one of them has forgotten',
    checkers: ['scenario'],
    changes: [
      {
        file: antiEntropy,
        replace:
          "if (!replica.hearEpoch(context, range.partition, range.epoch)) return 'building';",
        by: '',
      },
      {
        file: rangeComparison,
        replace: 'const isHeard = replica.hearEpoch(context, range.partition, epoch);',
        by: 'const isHeard = true;',
      },
    ],
    scenario: 'deletes/restore-before-collection',
    seedCountMax: 0,
  },
  {
    id: 'foreign-store-is-opened',
    bug: "a node starts on a copy of another one's directory",
    checkers: ['I6'],
    changes: [{ file: disk, replace: 'if (nodeId !== this.options.nodeId) {', by: 'if (false) {' }],
    plan: { faults: ['clone'] },
    seedCountMax: 50,
  },

  // ------------------------------------------------------------------------------- durability
  {
    id: 'reply-before-commit',
    bug: 'a turn answers before it commits',
    checkers: ['I3', 'I1', 'I6'],
    changes: [
      {
        file: turn,
        replace: `    for (const cell of active) {
      if (cell.state === 'running') this.commit(cell);
    }
    for (const cell of active) {
      if (cell.state === 'running') this.flush(cell);
    }
`,
        by: `    for (const cell of active) {
      if (cell.state === 'running') this.flush(cell);
    }
    for (const cell of active) {
      if (cell.state === 'running') this.commit(cell);
    }
`,
      },
    ],
    plan: { faults: ['io-error', 'crash'] },
    seedCountMax: 200,
  },
  {
    id: 'reply-before-sync',
    bug: 'a turn answers before its writes are synced',
    // I2, because the value that the lost write had replaced is back.
    checkers: ['I1', 'I2', 'I8', 'I7', 'I6'],
    changes: [
      {
        file: turn,
        replace: 'const { durableNumber } = store;',
        by: 'const durableNumber = Number.POSITIVE_INFINITY;',
      },
    ],
    plan: { durability: 'full', syncMs: 5, faults: ['power-loss'] },
    seedCountMax: 200,
  },
  {
    id: 'late-answer-before-sync',
    bug: 'a replica answers to late copies before they are synced',
    checkers: ['scenario'],
    changes: [
      {
        file: 'lib/core/protocol/send-rules.ts',
        replace: "(kind === MessageKind.ReplicaPutReply && message.answer === 'early')",
        by: "(kind === MessageKind.ReplicaPutReply && message.answer !== 'synced')",
      },
    ],
    scenario: 'disk/late-copy',
    seedCountMax: 0,
  },
  {
    id: 'late-copy-is-never-synced',
    bug: 'a store without requests never syncs its last copies',
    checkers: ['scenario'],
    changes: [
      {
        file: turn,
        replace: 'if (cell.syncDueMs <= nowMs) requestSync(cell);',
        by: 'if (cell.syncDueMs <= nowMs) cell.syncDueMs = Number.POSITIVE_INFINITY;',
      },
    ],
    scenario: 'disk/late-sync',
    seedCountMax: 0,
  },
  {
    id: 'answer-rests-on-less',
    bug: 'an answer does not wait for the sync of what its own handler has stored',
    checkers: ['I1', 'I2', 'I8', 'I7', 'I6'],
    changes: [
      {
        file: 'lib/core/runtime/node-cell.ts',
        replace: 'store.hasUncommitted ? store.commitNumber + 1 : store.commitNumber',
        by: 'store.commitNumber',
      },
    ],
    plan: { durability: 'full', syncMs: 5, faults: ['power-loss'] },
    seedCountMax: 200,
  },
  {
    id: 'older-sync-counts',
    bug: 'a sync that began before a commit was written counts for it',
    checkers: ['power-cut'],
    changes: [
      {
        file: 'workers/wal/wal-syncer.ts',
        replace: 'const { coveredNumber } = this;',
        by: 'const coveredNumber = this.wantedNumber;',
      },
    ],
    powerCuts: 'full',
    seedCountMax: 10,
  },
  {
    id: 'sync-counts-before-it-ends',
    bug: 'a thread that syncs itself tells of the end before it has begun, so answers leave too early',
    checkers: ['power-cut'],
    changes: [
      {
        file: fsyncScheduler,
        replace: 'let problem: Error | null = null;',
        by: 'let problem: Error | null = null; sync.end(null); sync = { begin: () => [], end: () => {} };',
      },
    ],
    powerCuts: 'full',
    seedCountMax: 10,
  },
  {
    id: 'gathered-sync-is-forgotten',
    bug: 'of the syncs that a thread has gathered it runs none, and says that they have ended',
    checkers: ['power-cut'],
    changes: [
      {
        file: fsyncScheduler,
        replace: 'for (const descriptor of descriptors) fs.fdatasyncSync(descriptor);',
        by: '',
      },
    ],
    powerCuts: 'full',
    seedCountMax: 10,
  },
  {
    id: 'old-rows-of-a-log-count',
    bug: 'the rows that a log file had before it was used again are taken for new ones',
    checkers: ['power-cut'],
    changes: [
      {
        file: 'workers/wal/log-file.ts',
        replace: 'return row.salt === before.salt && row.commitNumber > before.commitNumber;',
        by: 'return row.commitNumber !== before.commitNumber;',
      },
      { file: commitLog, replace: 'if (row.commitNumber <= lastNumber) continue;', by: '' },
    ],
    powerCuts: 'full',
    seedCountMax: 10,
  },
  {
    id: 'log-is-used-again-too-soon',
    bug: 'a log file is used again before its records are durable in the tables',
    checkers: ['power-cut'],
    changes: [
      {
        file: commitLog,
        replace: 'this.isHeldForBackup || other.lastNumber > settledNumber',
        by: 'this.isHeldForBackup',
      },
      { file: tableWriter, replace: 'if (!this.isSettled) this.checkpoint(0);', by: '' },
    ],
    powerCuts: 'full',
    seedCountMax: 10,
  },
  {
    id: 'tables-are-ahead-of-the-log',
    bug: 'records go to the tables before the log that has the rest of their commits is synced',
    checkers: ['power-cut'],
    changes: [
      {
        file: tableWriter,
        replace: 'return old === null || old.lastNumber <= this.log.syncedNumber;',
        by: 'return true;',
      },
    ],
    powerCuts: 'normal',
    seedCountMax: 10,
  },
  {
    id: 'commit-error-is-ignored',
    bug: 'a node whose commit failed goes on as if it had not',
    checkers: ['assertion', 'I3'],
    changes: [
      {
        file: turn,
        replace: `if (isRingletError(error, 'RINGLET_DISK_FULL')) this.refuseWrites(cell);
      this.fail(cell, error);`,
        by: '',
      },
    ],
    plan: { faults: ['io-error'] },
    seedCountMax: 200,
  },
];
