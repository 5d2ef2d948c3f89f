/**
 * Mutants of storage: undetected data loss, and responses that are sent before their commit is
 * durable.
 */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { deletes, healthy, quorums } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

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
const disk = 'lib/simulator/shared/disk/disk.ts';
const writeAheadLog = 'workers/storage/wal/write-ahead-log.ts';
const fsyncScheduler = 'workers/storage/wal/fsync-scheduler.ts';
const backgroundWriter = 'workers/storage/store/background-writer.ts';

/** Fsyncs are slow, so most power losses discard writes that are still in flight. */
const powerLosses: Partial<Plan> = {
  ...healthy,
  syncMs: 20,
  durationMs: 16_000,
  faults: ['power-loss'],
  faultsPerSecond: 1,
};

/**
 * Writes have no context and nothing is read, so a node that has lost a record coordinates the next
 * write before anything reminds it of its dots.
 */
const blindWrites: Partial<Plan> = {
  ...healthy,
  ...quorums(3, 1, 3),
  keys: 30,
  readShare: 0,
  blindShare: 1,
  durationMs: 6_000,
  faultsPerSecond: 2,
};

/** A node's peers restart too, so they cannot tell it about the commits that it lost. */
const truncatedLogs: Partial<Plan> = {
  ...blindWrites,
  threads: 1,
  faults: ['rot-journal', 'thread-death'],
  faultsPerSecond: 4,
  rounds: 8,
  durationMs: 24_000,
};

/** A write to a corrupt record cannot know its dots, so it needs a new incarnation. */
const corruptRecords: Partial<Plan> = {
  ...blindWrites,
  faults: ['rot-record'],
  faultsPerSecond: 16,
};

export const storeMutants: readonly Mutant[] = [
  // ------------------------------------------------------------------------------- data loss
  {
    id: 'incarnation-is-constant',
    bug: 'a new incarnation of a store has the ID of the old one, so its dots are reused',
    checkers: ['I6'],
    changes: [
      {
        file: versionVector,
        replace: 'return random.uint32() * 32 + random.int(32) || 1;',
        by: 'return 7;',
      },
    ],
    plan: corruptRecords,
  },
  {
    id: 'rolled-back-keeps-its-name',
    bug: 'a store that is known to have lost commits keeps its incarnation, and reuses their dots',
    checkers: ['I6'],
    changes: [
      {
        file: opening,
        replace: "return status !== 'opened' && status !== 'recovered';",
        by: "return status === 'created' || status === 'quarantined';",
      },
      {
        file: opening,
        replace: 'mayHaveLostData(report) || hasLostPower(meta, bootId)',
        by: 'mayHaveLostData(report)',
      },
    ],
    plan: truncatedLogs,
  },
  {
    id: 'lost-power-keeps-its-name',
    bug: 'after a power loss, a store reuses the dot of a lost write that it had already replicated',
    checkers: ['I6'],
    changes: [
      {
        file: opening,
        replace: 'mayHaveLostData(report) || hasLostPower(meta, bootId)',
        by: 'mayHaveLostData(report)',
      },
    ],
    plan: powerLosses,
  },
  {
    id: 'lost-log-is-not-missed',
    bug: 'a store does not detect that its write-ahead log was truncated',
    checkers: ['I6'],
    changes: [
      {
        file: opening,
        replace: 'if (lastNumber < highWaterMark.commitNumber) {',
        by: 'if (false) {',
      },
    ],
    plan: truncatedLogs,
  },
  {
    id: 'coordinator-trusts-its-memory',
    bug: 'a coordinator that receives one of its own forgotten dots keeps its incarnation, and reuses dots',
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
  },
  {
    id: 'siblings-without-limit',
    bug: 'a key accepts more siblings than the limit',
    checkers: ['scenario'],
    changes: [
      {
        file: replica,
        replace: 'const isFull = count > this.options.siblingCountMax;',
        by: 'const isFull = false;',
      },
    ],
    scenario: 'versions/blind-writes',
  },
  {
    id: 'replica-trusts-its-memory',
    bug: 'a replica node that receives one of its own forgotten dots keeps its incarnation, and reuses dots',
    checkers: ['scenario'],
    changes: [
      {
        file: replica,
        replace: 'if (claimed <= floor.of(partition, incoming.lastWriterWins)) return true;',
        by: 'if (claimed >= 0) return true;',
      },
    ],
    scenario: 'versions/amnesia-replicating',
  },
  {
    id: 'damaged-is-none',
    bug: 'a corrupt record counts as missing, so the next write starts a new history',
    checkers: ['I6', 'I1', 'I8', 'I7', 'assertion'],
    changes: [
      {
        file: replica,
        replace: 'if (isCorrupt && !floor.retireIncarnation()) return DISK_FULL;',
        by: '',
      },
    ],
    plan: corruptRecords,
  },
  {
    id: 'damaged-counts-as-missing',
    bug: 'a replica node reports a corrupt record as missing',
    checkers: ['scenario'],
    changes: [
      {
        file: replicaServer,
        replace: 'isCorrupt: held === CORRUPT,',
        by: 'isCorrupt: false,',
      },
    ],
    scenario: 'files/rot-only-copy',
  },
  {
    id: 'backup-keeps-incarnation',
    bug: 'a restored node reuses the dots that its source issued after the backup',
    checkers: ['test'],
    changes: [
      { file: 'workers/storage/backup/stores/close-copy.ts', replace: ', retirement]', by: ']' },
    ],
    test: { file: 'test/threads/files/backup-restore.test.ts', title: 'reuse no dots' },
  },
  {
    id: 'backup-roots-are-not-compared',
    bug: 'a restore ignores an in-doubt write that only one replica has',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/host/equal-replicas.ts',
        replace: ' && isEqualDigest(one.root, root)',
        by: '',
      },
    ],
    test: { file: 'test/threads/files/backup-restore.test.ts', title: 'resolves an update' },
  },
  {
    id: 'backup-empty-replica-is-ignored',
    bug: 'a restore ignores an in-doubt write in a range that is empty on the other replicas',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/host/equal-replicas.ts',
        replace: 'found.length === owners.length',
        by: 'true',
      },
    ],
    test: { file: 'test/threads/files/backup-restore.test.ts', title: 'resolves an insert' },
  },
  {
    id: 'backup-drops-log-batch',
    bug: 'a backup flushes only the last batch of a long log',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/backup/stores/close-copy.ts',
        replace: 'yield* flush(database, tables, buffer);\n    buffer =',
        by: 'buffer =',
      },
    ],
    test: { file: 'test/threads/files/backup-restore.test.ts', title: 'need several batches' },
  },
  {
    id: 'backup-is-published-without-fsync',
    bug: 'a copy is marked as complete before its stores are durable',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/backup/writer/copy-writer.ts',
        replace: 'await syncCopy(this.filesOf(id))',
        by: 'this.filesOf(id)',
      },
    ],
    test: { file: 'test/unit/host/copy-writer.test.ts', title: 'after a power loss' },
  },
  {
    id: 'backup-claims-exact-indexes',
    bug: 'a restore counts index entries whose items its source had lost',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/sequencer-parts.ts',
        replace: 'Boolean(environment.restored)',
        by: 'false',
      },
    ],
    test: {
      file: 'test/threads/files/backup-restore.test.ts',
      title: 'does not trust index entries',
    },
  },
  {
    id: 'peers-are-not-believed',
    bug: 'a store that was restored from an old backup ignores peers that know of its newer commits',
    checkers: ['scenario'],
    changes: [
      {
        file: peerMonitor,
        replace: 'if (!progress.isBehind(message.heard)) return;',
        by: 'return;',
      },
    ],
    scenario: 'files/restored-folder',
  },
  {
    id: 'names-a-commit-it-never-makes',
    bug: 'a coordinator announces a commit that it never makes, and later concludes that it has lost data',
    checkers: ['scenario'],
    changes: [
      {
        file: memberProgress,
        replace: 'hasUncommitted ? commitNumber + 1 : commitNumber',
        by: 'commitNumber + 1',
      },
    ],
    scenario: 'quorum/write-passed-on-known',
  },
  {
    id: 'takes-part-at-once',
    bug: 'a node that has lost records serves requests before its peers have told it what it lost',
    checkers: ['scenario'],
    changes: [
      {
        file: recall,
        replace: 'awaitsProgress || (this.options.metadata.isRejoining && !this.hasWaited);',
        by: 'false;',
      },
    ],
    scenario: 'files/restored-folder',
  },
  {
    id: 'rejoin-ignores-rejoining-peers',
    bug: 'a node that stops waiting for GC epochs ignores those of other rejoining members, and resurrects a value',
    checkers: ['scenario'],
    changes: [
      {
        file: recall,
        replace: 'if (!this.hasWaited) this.adoptEpochs(context, query.epochs);',
        by: '',
      },
    ],
    scenario: 'deletes/rejoin-hears-rejoining',
  },
  {
    id: 'restored-copy-is-kept',
    bug: 'a store that was restored from an old backup keeps records that have since been garbage collected',
    checkers: ['I2', 'I5', 'assertion'],
    changes: [
      {
        file: replica,
        replace: 'if (outdated.length > 0) {',
        by: 'if (false) {',
      },
    ],
    // A key must be deleted and garbage collected between the backup and its restore.
    plan: {
      ...deletes,
      keys: 50,
      blindShare: 0,
      staleShare: 0,
      rounds: 8,
      durationMs: 24_000,
      faults: ['restore'],
      faultsPerSecond: 4,
    },
  },
  {
    id: 'epoch-is-not-told',
    bug: 'anti-entropy does not tell a replica node about garbage collections that it has forgotten',
    checkers: ['scenario'],
    changes: [
      {
        file: antiEntropy,
        replace:
          "if (!replica.observeEpoch(context, range.partition, range.epoch)) return 'building';",
        by: '',
      },
      {
        file: rangeComparison,
        replace: 'const isEpochSaved = replica.observeEpoch(context, range.partition, epoch);',
        by: 'const isEpochSaved = true;',
      },
    ],
    scenario: 'deletes/restore-before-collection',
  },
  {
    id: 'foreign-store-is-opened',
    bug: "a node starts on a copy of another node's directory",
    checkers: ['I6'],
    changes: [{ file: disk, replace: 'if (nodeId !== this.options.nodeId) {', by: 'if (false) {' }],
    plan: { ...healthy, faults: ['clone'] },
  },

  // ------------------------------------------------------------------------------- durability
  {
    id: 'reply-before-commit',
    bug: 'a turn sends its replies before it commits',
    checkers: ['I3', 'I1', 'I6'],
    changes: [
      {
        file: turn,
        replace: `    for (const cell of active) {
      if (cell.state === 'running') this.commit(cell);
    }
    for (const cell of active) {
      if (cell.state === 'running') this.release(cell);
    }
`,
        by: `    for (const cell of active) {
      if (cell.state === 'running') this.release(cell);
    }
    for (const cell of active) {
      if (cell.state === 'running') this.commit(cell);
    }
`,
      },
    ],
    plan: { ...healthy, faults: ['io-error'] },
  },
  {
    id: 'reply-before-sync',
    bug: 'a turn sends its replies before its writes are fsynced',
    // I2 is included because the value that the lost write replaced is resurrected.
    checkers: ['I1', 'I2', 'I8', 'I7', 'I6'],
    changes: [
      {
        file: turn,
        replace: 'const { durableNumber } = store;',
        by: 'const durableNumber = Number.POSITIVE_INFINITY;',
      },
    ],
    plan: powerLosses,
  },
  {
    id: 'late-answer-before-sync',
    bug: 'a replica node acknowledges deferred writes before they are fsynced',
    checkers: ['scenario'],
    changes: [
      {
        file: 'lib/core/protocol/send-rules.ts',
        replace: "(kind === MessageKind.ReplicaPutReply && message.answer === 'early')",
        by: "(kind === MessageKind.ReplicaPutReply && message.answer !== 'synced')",
      },
    ],
    scenario: 'disk/late-copy',
  },
  {
    id: 'late-copy-is-never-synced',
    bug: 'an idle store never fsyncs its last deferred writes',
    checkers: ['scenario'],
    changes: [
      {
        file: turn,
        replace: 'cell.fsyncDueMs <= nowMs) requestFsync(cell);',
        by: 'cell.fsyncDueMs <= nowMs) if (cell.awaitsFsync || cell.outboxMessages.length === 0) requestFsync(cell); else cell.fsyncDueMs = Number.POSITIVE_INFINITY;',
      },
    ],
    scenario: 'disk/late-sync',
  },
  {
    id: 'sleeping-node-misses-timer',
    bug: 'an idle node is not woken for its timers',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/runtime/awake-cells.ts',
        replace: 'this.wakeups.push(dueMs, cell);',
        by: '',
      },
    ],
    test: { file: 'test/unit/runtime/turn.test.ts', title: 'a sleeping node wakes for its timer' },
  },
  {
    id: 'restart-drops-replies',
    bug: 'a restarting node drops replies that could reveal a rollback',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/thread/node-lifecycle.ts',
        replace: 'START_MESSAGE_COUNT = 4',
        by: 'START_MESSAGE_COUNT = 0',
      },
    ],
    test: { file: 'test/threads/nodes/many-nodes.test.ts', title: 'a restarting node has room' },
  },
  {
    id: 'commits-have-no-witness',
    bug: 'a large round of direct writes reports no commits',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/direct-writes.ts',
        replace: 'rank <= rankMax',
        by: 'rankMax === Infinity',
      },
    ],
    test: { file: 'test/sim/reads/many-nodes.test.ts', title: 'each acknowledged commit' },
  },
  {
    id: 'answer-rests-on-less',
    bug: 'a reply does not wait for the fsync of the writes that its own handler made',
    checkers: ['I1', 'I2', 'I8', 'I7', 'I6'],
    changes: [
      {
        file: 'lib/core/runtime/node-cell.ts',
        replace: 'store.hasUncommitted ? store.commitNumber + 1 : store.commitNumber',
        by: 'store.commitNumber',
      },
    ],
    // With one replica, the loss of a single commit is enough.
    plan: { ...powerLosses, ...quorums(1, 1, 1) },
  },
  {
    id: 'older-sync-counts',
    bug: 'a commit counts as durable after an fsync that started before it was written',
    checkers: ['power-cut'],
    changes: [
      {
        file: 'workers/storage/wal/wal-syncer.ts',
        replace: 'const { coveredNumber } = this;',
        by: 'const coveredNumber = this.wantedNumber;',
      },
    ],
    powerCuts: 'full',
  },
  {
    id: 'sync-counts-before-it-ends',
    bug: 'a blocking fsync is reported as complete before it starts, so replies are sent too early',
    checkers: ['test'],
    changes: [
      {
        file: fsyncScheduler,
        replace: 'let problem: Error | null = null;',
        by: 'let problem: Error | null = null; sync.end(null); sync = { ...sync, end: () => {} };',
      },
    ],
    test: {
      file: 'test/unit/store/fsync-scheduler.test.ts',
      title: 'an fsync error is reported to its requester',
    },
  },
  {
    id: 'gathered-sync-is-forgotten',
    bug: 'a thread reports its batched fsyncs as complete without running them',
    checkers: ['power-cut'],
    changes: [
      {
        file: fsyncScheduler,
        replace: 'for (const file of files) file.syncBlocking();',
        by: '',
      },
    ],
    powerCuts: 'full',
  },
  {
    id: 'old-rows-of-a-log-count',
    bug: 'stale rows in a recycled write-ahead log file are replayed as new ones',
    checkers: ['power-cut'],
    changes: [
      {
        file: 'workers/storage/wal/log-scanner.ts',
        replace: 'return row.salt === before.salt && row.commitNumber > before.commitNumber;',
        by: 'return row.commitNumber !== before.commitNumber;',
      },
      { file: writeAheadLog, replace: 'if (last.commitNumber <= lastNumber) continue;', by: '' },
      {
        file: 'workers/storage/wal/logged-rows.ts',
        replace: 'if (row.commitNumber <= lastNumber) continue;',
        by: '',
      },
    ],
    powerCuts: 'full',
  },
  {
    id: 'idle-store-truncates-needed-log',
    bug: 'an idle store truncates a log that a follower has not read yet',
    checkers: ['test'],
    changes: [
      {
        file: writeAheadLog,
        replace: 'if (this.isOtherNeeded(checkpointedNumber)) return false;',
        by: '',
      },
    ],
    test: { file: 'test/unit/store/idle-cleanup.test.ts', title: 'until a follower has read it' },
  },
  {
    id: 'log-is-used-again-too-soon',
    bug: 'a write-ahead log file is recycled before its records are durable in the tables',
    checkers: ['power-cut'],
    changes: [
      {
        file: writeAheadLog,
        replace: 'this.isHeldForBackup || other.lastNumber > checkpointedNumber',
        by: 'this.isHeldForBackup',
      },
      {
        file: backgroundWriter,
        replace: 'return this.checkpointedNumber === this.session.meta.writtenNumber;',
        by: 'return true;',
      },
    ],
    powerCuts: 'full',
  },
  {
    id: 'background-open-skips-fsyncs',
    bug: 'a store that opens in the background does not fsync its files',
    checkers: ['power-cut'],
    changes: [
      {
        file: 'workers/storage/wal/disk-steps.ts',
        replace: 'disk.sync(file, onEnd)',
        by: 'onEnd(null)',
      },
    ],
    powerCuts: 'full',
  },
  {
    id: 'background-close-skips-fsync',
    bug: "a killed store deletes SQLite's WAL before the checkpointed pages are durable",
    checkers: ['power-cut'],
    changes: [
      {
        file: 'workers/storage/store/checkpointer.ts',
        replace: 'yield file;',
        by: 'if (!this.isClosing) yield file;',
      },
    ],
    powerCuts: 'full',
  },
  {
    id: 'tables-are-ahead-of-the-log',
    bug: 'records are flushed to the tables before the write-ahead log of their commits is fsynced',
    checkers: ['power-cut'],
    changes: [
      {
        file: backgroundWriter,
        replace: 'return frozen === null || frozen.lastNumber <= this.log.syncedNumber;',
        by: 'return true;',
      },
    ],
    powerCuts: 'normal',
  },
  {
    id: 'commit-error-is-ignored',
    bug: 'a node continues after a failed commit as if it had succeeded',
    checkers: ['assertion', 'I3'],
    changes: [
      {
        file: turn,
        replace: `if (isRingletError(error, 'RINGLET_DISK_FULL')) this.rejectWrites(cell);
      this.fail(cell, error);`,
        by: '',
      },
    ],
    plan: { ...healthy, faults: ['io-error'] },
  },
  // ------------------------------------------------------------------------------- corruption
  {
    id: 'scan-ignores-the-manifest',
    bug: 'a scan trusts SQLite to return all rows, although a corrupt page or key can hide some',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/tables/verified-page.ts',
        replace: '!isComplete(run, range, rows, start > 0, !hasNext && !isCut)',
        by: 'false',
      },
    ],
    test: { file: 'test/unit/store/field-flips.test.ts', title: 'in the tables' },
  },
  {
    id: 'filtered-scan-skips-hidden-rows',
    bug: 'a scan mistakes a hidden row for a row of another partition',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/tables/verified-page.ts',
        replace: 'else if (isWanted(filter, partitions.charCodeAt(index)))',
        by: 'else if (filter === null)',
      },
    ],
    test: { file: 'test/unit/store/key-order.test.ts', title: 'detects each of their hidden rows' },
  },
  {
    id: 'table-cursor-reads-once',
    bug: 'a scan ends at the first segment that has no row of its partitions',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/tables/table-cursor.ts',
        replace: 'this.page.rest !== null',
        by: 'false',
      },
    ],
    test: { file: 'test/unit/store/key-order.test.ts', title: 'match a model' },
  },
  {
    id: 'small-flush-trusts-neighbors',
    bug: 'a flush lists a new key on the wrong side of a hidden row',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/tables/segment-writer.ts',
        replace: 'if (!isVerified) return null;',
        by: '',
      },
    ],
    test: { file: 'test/unit/store/key-order.test.ts', title: 'a small flush' },
  },
  {
    id: 'run-trusts-corrupt-keys',
    bug: 'the migration copies a row of a sorted run under its corrupt key',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/legacy/sorted-run.ts',
        replace: 'recoverKey(bytes, run.filter)',
        by: 'row',
      },
    ],
    test: { file: 'test/unit/store/field-flips.test.ts', title: 'sorted runs' },
  },
  {
    id: 'migration-skips-fsync',
    bug: 'a migrated file replaces the old one before it is durable',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/replacement-file.ts',
        replace: 'yield* this.syncSteps();\n    this.close();',
        by: 'this.close();',
      },
    ],
    test: { file: 'test/unit/store/store-format.test.ts', title: 'format 6 survives a kill' },
  },
  {
    id: 'migration-drops-remains',
    bug: 'the migration discards the bytes that identify a corrupt record',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/legacy/partitioned-reader.ts',
        replace: ', remains: tables.sealedOf(keyspaceId, key)!',
        by: '',
      },
    ],
    test: { file: 'test/unit/store/store-format.test.ts', title: 'keep their remains' },
  },
  {
    id: 'migration-drops-user-tables',
    bug: 'the migration deletes the only file that has the tables of a user',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/legacy/migration.ts',
        replace: 'hasUserTables(database) ?',
        by: 'false ?',
      },
    ],
    test: { file: 'test/threads/files/migration.test.ts', title: 'user-defined tables' },
  },
  {
    id: 'migration-blocks-thread',
    bug: 'a migration blocks the event loop of the application',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/host/node-supervisor.ts',
        replace: 'isThreadIdle && !isMigration',
        by: 'isThreadIdle',
      },
    ],
    test: { file: 'test/threads/files/migration.test.ts', title: 'event loop' },
  },
  {
    id: 'quick-close-skips-fsync',
    bug: 'a quick close records a clean shutdown without an fsync of the log',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/sqlite-store.ts',
        replace: 'if (keepsLog) this.log.sync();',
        by: '',
      },
    ],
    test: { file: 'test/unit/store/quick-close.test.ts', title: 'survives a power loss' },
  },
  {
    id: 'merged-leaf-keeps-prefix',
    bug: 'a merged leaf of a sorted index keeps the abbreviations of its narrower range',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/store/sorted-index.ts',
        replace: 'this.leaves.splice(number + 1, 1);',
        by: 'if (this.leaves.splice(number + 1, 1)) return;',
      },
    ],
    test: { file: 'test/property/store/sorted-index.test.ts', title: 'large object buffer' },
  },
  {
    id: 'io-threads-ignore-budget',
    bug: 'a stalled disk starts more I/O threads than a small container can hold',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/system/io-threads.ts',
        replace: 'threads.length >= this.countMax',
        by: 'threads.length >= THREAD_COUNT_MAX',
      },
    ],
    test: { file: 'test/threads/disks/busy-pool.test.ts', title: 'as the memory budget allows' },
  },
  {
    id: 'scheduler-ignores-admission',
    bug: 'background steps keep their full share of the thread while requests are slow',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/runtime/background-scheduler.ts',
        replace: 'cell.backgroundShare',
        by: '1',
      },
    ],
    test: {
      file: 'test/unit/runtime/background-scheduler.test.ts',
      title: 'admission control lowers',
    },
  },
  {
    id: 'salvage-trusts-unmarked-log',
    bug: 'a corrupt store that has lost its mark opens without the end of its log',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/salvage/logged-commits.ts',
        replace: 'isCorrupt: true',
        by: 'isCorrupt: false',
      },
    ],
    test: {
      file: 'test/threads/files/incomplete-copies.test.ts',
      title: 'corrupt stores do not open',
    },
  },
  {
    id: 'replay-keeps-later-epochs',
    bug: 'a GC epoch that follows lost commits makes a rolled-back node keep deleted items',
    checkers: ['test'],
    changes: [
      { file: 'workers/storage/store/open-store.ts', replace: 'filter.apply(rows)', by: 'rows' },
    ],
    test: { file: 'test/threads/files/log-gap.test.ts', title: 'an older file' },
  },
  {
    id: 'resumed-replay-keeps-epochs',
    bug: 'an interrupted replay resumes after a lost commit, and applies the later GC epochs',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/batched-replay.ts',
        replace: ' && batch.lastNumber >= filter.lastFilteredNumber',
        by: '',
      },
    ],
    test: { file: 'test/threads/files/log-gap.test.ts', title: 'an interrupted replay' },
  },
  {
    id: 'flush-paced-by-count',
    bug: 'a flush ignores the size of its records, so writes stall while it reaches the large ones',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/background-writer.ts',
        replace: 'frozen.weightedCount',
        by: 'frozen.writtenCount',
      },
    ],
    test: { file: 'test/unit/store/buffer-policy.test.ts', title: 'small and large records' },
  },
];
