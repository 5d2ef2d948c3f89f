/** Mutants of small mistakes, such as a dropped condition, from all parts of the source. */
import { detectedIn, type Mutant } from '../mutant.ts';

export const slipMutants: readonly Mutant[] = [
  detectedIn('sim/simulated-maps')(
    'canceled-deadline-keeps-timer',
    'the timer of a canceled deadline keeps a simulated cluster from becoming idle',
    'becomes idle after a transaction',
    ['lib/core/base/deadlines.ts', 'this.check(), TIMER_MS_MAX)', 'this.check())'],
  ),
  detectedIn('threads/files/disk')(
    'failure-notice-overtakes-replies',
    "the host handles a node's failure before the clients have read its last replies",
    'failure notice is read before the reply',
    [
      'workers/host/host-notices.ts',
      'setImmediate(() => setImmediate(() => this.onNodeFailed(notice)));',
      'setImmediate(() => this.onNodeFailed(notice));',
    ],
  ),
  detectedIn('threads/files/shutdown-hints')(
    'shutdown-saves-expiring-count',
    'a shutdown saves a count that includes expiring items',
    'includes an expiring item is not saved',
    [
      'lib/maps/sequencer/cache/count-cache.ts',
      ' && !one.isMeasuring && one.validUntilMs === NO_EXPIRY',
      ' && !one.isMeasuring',
    ],
  ),
  detectedIn('sim/isolation/transactions')(
    'validation-ignores-unknown-index-entries',
    'validation ignores writes whose index entries are unknown',
    'added while its index was removed',
    [
      'lib/maps/sequencer/isolation/snapshot-session.ts',
      '      const isUnknown =\n        history.isLost(reader, range.from) ||\n        (isIndexKey(range.from) && history.hasUnknownEntries(reader, range.from));',
      '      const isUnknown = history.isLost(reader, range.from);',
    ],
  ),
  detectedIn('stores/cluster')(
    'initial-scan-schedules-no-expiry',
    'a watch does not report the expiry of the items of its initial scan',
    'a watch reports the expiry of an item that was written before',
    [
      'lib/maps/sequencer/watch/item-watches.ts',
      '      this.expiries.scheduleIfEarlier(location, item.expiresMs);\n',
      '',
    ],
  ),
  detectedIn('unit/replica/replica')(
    'hint-keeps-first-record',
    'a node acknowledges a second hinted write of a key without storing it',
    'stores writes as a hint and merges later writes',
    [
      'actors/replica/hint-table.ts',
      "if (isTarget && isSameRecord(before, record)) return 'stored';",
      "if (isTarget) return 'stored';",
    ],
  ),
  detectedIn('unit/replica/count-index')(
    'merged-count-segment-keeps-later-expiry',
    'merged count segments stay valid until the later of their expiries',
    'clock steps and merges of segments',
    [
      'actors/replica/count-segment.ts',
      'this.validUntilMs = Math.min(this.validUntilMs, next.validUntilMs);',
      'this.validUntilMs = Math.max(this.validUntilMs, next.validUntilMs);',
    ],
  ),
  detectedIn('unit/store/batch-reads')(
    'batched-read-prefers-older-buffer',
    'a batched read prefers the oldest write buffer',
    'prefers the newest write buffer',
    [
      'workers/storage/store/layered-reader.ts',
      'entry ??= buffer.getOutline(partition, key);',
      'entry = buffer.getOutline(partition, key) ?? entry;',
    ],
  ),
  detectedIn('unit/host/backup-retention')(
    'retention-spares-oldest-backup-of-node',
    'retention spares the oldest backup of a missing node instead of the latest',
    'spares the latest backup that has a node',
    [
      'workers/storage/backup/writer/backup-retention.ts',
      'list.findLast((name) => hasStore(path.join(target, name), id)),',
      'list.find((name) => hasStore(path.join(target, name), id)),',
    ],
  ),
  detectedIn('sim/jobs/time')(
    'schedule-comparison-ignores-time-zone',
    'a schedule keeps its due time if only its time zone changes',
    'changes only its time zone',
    [
      'lib/jobs/repetition.ts',
      'one.everyMs === other?.everyMs && one.cron === other?.cron && one.timeZone === other?.timeZone',
      'one.everyMs === other?.everyMs && one.cron === other?.cron',
    ],
  ),
  detectedIn('property/values/resolvers')(
    'counter-keeps-total-under-new-name',
    'a counter keeps its total under a new writer name',
    'counters apply acknowledged increments once',
    ['lib/buckets/counters.ts', '        this.total = ZERO;\n', ''],
  ),
  detectedIn('threads/table/snapshots')(
    'table-snapshot-ignores-created-item',
    'a snapshot of a table ignores the creation of an item that it has read as absent',
    'read as absent changes before it',
    [
      'lib/dynamodb/maps/table-snapshot.ts',
      '    if (earlier === undefined) return false;\n    if (earlier.value === null) return current.value !== null;',
      '    if (earlier === undefined || earlier.value === null) return false;',
    ],
  ),
  detectedIn('sim/gaps')(
    'delete-skips-lost-key',
    'a delete writes no tombstone if its quorum lacks the corrupt replica',
    'whichever nodes it reads',
    ['lib/client/lost-keys.ts', 'return this.errors.get(key);', 'return undefined;'],
  ),
  detectedIn('sim/map-full-disk')(
    'repeated-read-sees-later-write',
    'a read that a full disk repeats returns a later write of its client',
    'never returns a later write',
    ['lib/maps/api/reads/ordered-reads.ts', 'order.writeCount !== writeCount', 'false'],
  ),
];
