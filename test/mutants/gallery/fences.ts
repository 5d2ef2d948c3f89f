/** Mutants of range reads that meet in-doubt writes: fences after a crash, and the pending writes of a running process. */
import { detectedIn, type Mutant } from '../mutant.ts';

const safety = detectedIn('sim/fences/safety');
const absence = detectedIn('sim/fences/absence');
const voided = detectedIn('sim/fences/voided');
const unique = detectedIn('sim/fences/unique');
const pending = detectedIn('sim/pending-writes');
const files = detectedIn('threads/files/fences');

const fences = 'lib/maps/sequencer/recovery/fences/range-fences.ts';
const table = 'lib/maps/sequencer/recovery/fences/fence-table.ts';
const sweep = 'lib/maps/sequencer/recovery/fences/fence-sweep.ts';
const rewrites = 'lib/maps/sequencer/recovery/fences/rewrites.ts';
const mark = 'lib/maps/sequencer/recovery/fences/settled-mark.ts';
const format = 'lib/maps/sequencer/recovery/fences/fence.ts';
const inDoubt = 'lib/maps/sequencer/recovery/in-doubt-writes.ts';
const recovery = 'lib/maps/sequencer/recovery/recovery.ts';
const fullDisk = 'lib/maps/sequencer/recovery/full-disk-reads.ts';
const keys = 'lib/maps/contract/reads/unsettled-keys.ts';
const holders = 'lib/maps/sequencer/unique/value-holders.ts';
const blind = 'lib/maps/sequencer/isolation/blind-writes.ts';

/** Each of these deletes a write that was acknowledged or has been read. */
const deleting: readonly Mutant[] = [
  safety(
    'fence-spares-nothing',
    'a fence voids the keys that it has listed',
    'although nothing has read',
    [fences, 'else kept.set(key.recordKey, key);'],
  ),
  safety(
    'fence-skips-disputed-keys',
    'a fence voids an item that one running node lacks',
    'only one of the running nodes',
    [fences, 'disputed.push(key);', 'continue;'],
  ),
  safety(
    'fence-voids-corrupt-item',
    'a fence voids an item that it cannot read',
    'corrupt on the running nodes',
    [fences, 'this.admitKey(location, Number.POSITIVE_INFINITY);'],
  ),
  safety(
    'fence-voids-later-writes',
    'a fence voids writes whatever their numbers are',
    'does not void the later writes',
    [fences, 'if (found.sequenceNumber >= bound) return found;', 'if (bound === 0) return found;'],
  ),
  safety(
    'fence-trusts-lossy-page',
    'a fence is built from nodes that have lost data',
    'does not vouch for',
    [fences, 'if (!page.isWhole) return false;'],
  ),
  detectedIn('threads/disks/running')(
    'fence-trusts-one-of-two-disks',
    'a fence is built from a disk that continues alone, although it may be outdated',
    'deletes no item (disk 1)',
    [fences, 'if (client.isAnyExcluded) return false;'],
  ),
  detectedIn('sim/fences/absence')(
    'index-entry-is-rewritten-after-crash',
    'a query rewrites an index entry to override writes in doubt, and replaces a concurrent write',
    'does not replace an index entry',
    ['lib/maps/sequencer/recovery/in-doubt-writes.ts', ' && !isIndexKey(location.recordKey)'],
  ),
  safety(
    'fence-ignores-restart',
    'a fence is built although a node has restarted since its listing',
    'built again',
    [fences, 'if (client.outageCount !== outageCount) return true;'],
  ),
  safety(
    'fence-voids-concurrent-get',
    'a fence voids a write that a get has shown during its listing',
    'during its listing',
    [fences, 'this.kept.add(kept);'],
  ),
  safety(
    'fence-voids-earlier-get',
    'a fence voids a write that a get is still copying',
    'still copying',
    [fences, 'for (const [key, { location }] of this.unconfirmed) kept.set(key, location);'],
  ),
  safety(
    'fence-in-cleared-partition',
    'a fence is added to a partition whose reads no longer consult it',
    'have become equal',
    [fences, 'new Set(wanted.partitions.filter(mayHideKeys))', 'new Set(wanted.partitions)'],
  ),
  safety(
    'missed-fence-returns',
    'a fence applies although an earlier process has missed it',
    'has missed is invalid',
    [table, ' && sequenceNumber > resolvedUpTo'],
  ),
  safety(
    'fence-outlives-sequence-record',
    'fences apply although the record that invalidates them is lost',
    'sequence numbers is lost',
    [table, 'isIntact ? fence.bound : 0', 'fence.bound'],
  ),
  safety(
    'fence-above-new-numbers',
    'new writes get numbers below the bound of a fence',
    'below its bound',
    [table, 'sequenceNumbers.take(entry.sequenceNumber)', 'sequenceNumbers.take(0)'],
  ),
  safety(
    'sweep-deletes-newer-write',
    'the deletion of a void write replaces a concurrent write',
    'does not replace a concurrent',
    [sweep, 'removalBelow(bound)', 'removalBelow(2 * bound)'],
    [sweep, 'sequenceNumber < bound;', 'bound > 0;'],
    [sweep, 'mayBeVoid(key, table.boundOf(key))', 'true'],
  ),
  safety(
    'sweep-overwrites-corruption',
    'the deletion of void writes hides a lost record',
    'overwrite a corrupt record',
    [
      sweep,
      "'RINGLET_RECORD_CORRUPT')) return;",
      "'RINGLET_RECORD_CORRUPT')) return void (yield* requests.store(location, removalBelow(table.boundOf(location)), settings()));",
    ],
  ),
  files(
    'fence-hash-changes',
    'stored fences no longer match the keys that they spare',
    'format 1',
    [format, 'HASH_SEED = 0', 'HASH_SEED = 1'],
  ),
];

/** Each of these lets a write appear after a read has shown its key as absent, or the reverse. */
const revealing: readonly Mutant[] = [
  absence(
    'scan-builds-no-fence',
    'a scan lists a range from a majority without a fence',
    'returns to ordinary reads',
    [
      keys,
      '?? this.scanFenced(wanted, settings);',
      '?? this.environment.client.scan(wanted, settings);',
    ],
  ),
  absence(
    'scan-omits-disputed-delete',
    'a scan trusts a delete that only one replica has',
    'in-doubt delete',
    [keys, 'listsDisputed: true', 'listsDisputed: false'],
  ),
  absence(
    'scan-passes-its-fence',
    'a page continues beyond the end of its fence',
    'several fences is complete in reverse',
    [keys, '(fenced.from === from && fenced.to === to)', 'true'],
  ),
  absence(
    'scan-shows-agreed-void',
    'a scan shows a void write because all replicas have it',
    'this call: listing',
    [keys, 'if (!bounds[at]) this', 'if (bounds) this'],
  ),
  absence(
    'get-shows-agreed-void',
    'a get shows a void write because all replicas have it',
    'this call: get',
    [
      'lib/maps/sequencer/reads/linearizable-reads.ts',
      'stored && fences.admit(location, stored)',
      'stored',
    ],
  ),
  absence(
    'full-disk-get-shows-void',
    'a get shows a void write on a full disk',
    'full disk after recovery',
    [fullDisk, 'if (found.sequenceNumber < bound) return NO_ITEM;'],
  ),
  absence(
    'unrecovered-reads-lack-fences',
    'reads ignore fences while a full disk postpones recovery',
    'full disk before recovery',
    [fullDisk, 'fenceTable.load(left.fences, settings)', 'fenceTable.load([], settings)'],
  ),
  absence(
    'full-disk-scan-shows-void',
    'a listing shows a void write on a full disk',
    'full disk after recovery',
    [
      'lib/maps/contract/reads/item-scan.ts',
      'newestSequenceNumber(record) < bound! ? null : record',
      'record',
    ],
  ),
  absence(
    'partition-cleared-unswept',
    'a partition returns to ordinary reads with its void writes',
    'returns to ordinary reads',
    [inDoubt, 'table.hasUnswept(equal)', 'false'],
  ),
  absence(
    'fence-is-not-renewed',
    'a second recovery invalidates a fence',
    'survives further crashes',
    [recovery, 'yield* fenceTable.renew(own);'],
  ),
  absence(
    'fence-is-not-awaited',
    'a scan relies on a fence that is not stored yet',
    'until its fence is stored',
    [
      fences,
      'yield* forEachInGroups([...cover.entries], (entry) => table.store(entry, settings));',
      'for (const entry of cover.entries) table.store(entry, settings).next();',
    ],
  ),
  absence(
    'restore-skips-fences',
    'a restore with equal replicas ignores the fences',
    'after a restore',
    [recovery, ' && fenceTable.entries.size === 0'],
  ),
  absence(
    'new-fence-spares-void',
    'a new fence spares a write that an older one voids',
    'because of a write that an older',
    [fences, ' || mayBeVoid(key, table.boundOf(key))'],
  ),
  absence(
    'fence-dropped-uncovered',
    'an older fence is dropped although new ones cover only a part',
    'only a part of it',
    [table, ' && this.isCovered(fence)'],
  ),
  absence(
    'spared-write-stays-on-minority',
    'a fence spares a write without copying it to a majority',
    'even outside the listed range',
    [
      fences,
      'yield* this.confirm(location, found, requests.writeBack(location, found, settings));',
    ],
  ),
  absence(
    'failed-rewrite-is-forgotten',
    'a listing misses the rewrite of a failed get',
    'a failed get has left',
    [inDoubt, 'found.isOnMajority ? store : fences.confirm(location, rewritten, store)', 'store'],
  ),
  files(
    'export-shows-void',
    'an export with its own quorum includes a void write',
    'an export with its own',
    ['lib/cluster/export-items.ts', '? scanUnvoided :', '? scanRecords :'],
  ),
  unique(
    'search-trusts-majority',
    'the search for a unique value ignores in-doubt writes',
    'does not duplicate',
    ['lib/maps/sequencer/unique/unique-claims.ts', 'options.scanResolved(', 'options.scanRecords('],
  ),
  unique(
    'search-waits-for-its-writer',
    'the search for a unique value needs the lock of its own write',
    'from all replicas',
    [inDoubt, ' || this.resolvedWhileLocked.has(recordKey)'],
  ),
  unique(
    'busy-holder-is-unresolved',
    'a locked item counts as having a value although its delete is in doubt',
    'reported as taken',
    [holders, "if (!isResolved && !inDoubtWrites.isSuperseding(found)) return 'busy';"],
  ),
  pending(
    'long-listing-shows-pending',
    'a long listing shows a write that one replica has',
    'long listing omits',
    ['lib/maps/api/reads/listing-pin.ts', 'return changes;', 'return NO_CHANGES;'],
  ),
  pending(
    'corrected-listing-ends-early',
    'a listing with a limit ends early after it has omitted a pending write',
    'reads on',
    ['lib/maps/api/reads/pinned-listing.ts', 'rest.limit === 0', 'read.length > rows.length'],
  ),
  pending(
    'stalled-write-is-not-undone',
    'a count shows a stalled unconditional write',
    'a count omits',
    [blind, 'history.setReplaced(commit, state);', 'return;'],
  ),
  pending(
    'unknown-write-is-shown',
    'a listing shows a write whose state is unknown',
    'neither state',
    [blind, 'else if (!isDiskFull()) {', 'else if (false) {'],
  ),
  pending(
    'snapshot-undoes-adopted-write',
    'a snapshot shows an adopted write only after it has committed',
    'has adopted',
    [
      'lib/maps/sequencer/isolation/snapshot-session.ts',
      ' || (isOpen && state !== adopted.items[0]!.write)',
    ],
  ),
];

/** Each of these destroys a value that only a missing node has, or mishandles one that was saved or kept. */
const destroying: readonly Mutant[] = [
  voided(
    'sweep-saves-nothing',
    'void values are deleted without being saved',
    'saved once: listing and gets',
    [sweep, '    yield* save(values);\n'],
  ),
  files(
    'sweep-ignores-failed-save',
    'void values are deleted although their file cannot be written',
    'cannot be written',
    [sweep, 'yield* save(values);', 'try { yield* save(values); } catch {}'],
  ),
  voided('sweep-saves-twice', 'a retry of the sweep saves a value again', 'not saved again', [
    sweep,
    '!this.saved.has(nameOf(one))',
    'true',
  ]),
  voided(
    'sweep-saves-expired',
    'an import of the voided values would delete current items',
    'unless it has expired',
    [sweep, ' && expiresMs > time.wallMs'],
  ),
  voided(
    'rewrite-erases-hidden-write',
    'a get erases the value that a missing node has',
    'saved once: gets',
    [inDoubt, '{ ...write, rewriteOf }', 'write'],
  ),
  voided(
    'read-deletes-void-value',
    'a read deletes a void value before it is saved',
    'until they can be saved',
    [fences, ', rewriteOf: 0 }', ' }'],
  ),
  voided(
    'second-rewrite-erases-hidden-write',
    'the rewrite of a rewrite erases the overridden value',
    'read them again: gets',
    [
      inDoubt,
      'const { value, rewriteOf = found.sequenceNumber } = found;',
      'const { value, sequenceNumber: rewriteOf } = found;',
    ],
  ),
  voided('rewrite-has-no-marker', 'the sweep misses the rewrites of gets', 'saved once: gets', [
    inDoubt,
    'yield* rewrites.prepare(location, settings)',
    'true',
  ]),
  voided(
    'rewrite-trusts-failed-marker',
    'a rewrite leaves a value that no sweep removes',
    'marker cannot be stored',
    [rewrites, 'return false;', 'return true;'],
  ),
  voided(
    'sweep-overtakes-rewrite',
    'the sweep passes a key before its rewrite arrives',
    'rewrite that is in flight',
    [inDoubt, '.filter((id) => !rewrites.isRunningIn(id))'],
  ),
  voided(
    'sweep-ignores-failed-rewrite',
    'the sweep passes a key whose rewrite is on a minority',
    'compared again after a rewrite has failed in the background',
    [inDoubt, 'rewrites.hasFailedSince(partition, count)', 'count < 0'],
  ),
  voided(
    'slow-node-is-fenced',
    'a listing fences the writes of a node that is only slow',
    'waits for a slow node',
    [
      keys,
      'counts === undefined ? cause !== undefined :',
      'cause !== undefined || counts === undefined ||',
    ],
  ),
  voided(
    'scan-waits-for-frozen-node',
    'each scan waits again for a frozen node',
    'wait once for a frozen',
    [keys, 'SilentReplicas.of(client.ring)', 'new SilentReplicas()'],
  ),
  voided(
    'short-timeout-fences-slow-node',
    'a scan with a short timeout fences a slow node',
    'wait once for a frozen',
    ['lib/maps/contract/reads/silent-replicas.ts', 'SILENCE_MS_MIN = 2000', 'SILENCE_MS_MIN = 0'],
  ),
  voided(
    'cut-off-node-is-awaited',
    'a listing waits for a node behind a network partition',
    'network partition cuts off',
    ['lib/client/client.ts', 'isCut ? Math.min(largest, up.length - 1) : largest', 'up.length'],
  ),
  voided(
    'fence-skips-slow-node',
    'a fence for a node that is down voids the writes of a slow one',
    'keys of a slow one',
    [fences, '{ ...replication, r: running }', 'replication'],
  ),
  voided(
    'fence-is-built-twice',
    'a listing fails if another one has fenced its range while it waited for a frozen node',
    'that another one has built',
    [fences, 'if (table.coverOf(wanted) !== null) return true;'],
  ),
  voided(
    'fence-waits-for-frozen-node',
    'listings fail while one of five replica nodes is down and another is frozen',
    'while another one is down',
    [fences, 'silences.onSilence(partitions, startMs, time.nowMs);'],
  ),
  voided(
    'acknowledged-write-is-voided',
    'the sweep ignores the settled mark',
    'kept after a crash',
    [sweep, '<= settledUpTo', '<= 0'],
  ),
  voided(
    'shutdown-stores-no-mark',
    'a clean shutdown leaves its last writes without a settled mark',
    'kept after a close',
    ['lib/maps/sequencer/sequencer.ts', 'yield* this.parts.settledMark.flush(settings);'],
  ),
  voided(
    'mark-passes-pending-write',
    'the settled mark covers a write that is in flight',
    'still in flight',
    [mark, 'encodeMark(lowest - 1)', 'encodeMark(sequenceNumber)'],
  ),
  voided(
    'fences-never-merge',
    'the number of fences grows with the number of maps',
    'many maps merge',
    [fences, 'maySpanMaps && table.mergeLevel > 0', 'false'],
  ),
  voided(
    'markers-never-merge',
    'the number of markers grows with the number of gets',
    'many gets merge',
    [rewrites, 'table.mergeLevel === 0', 'true'],
  ),
  voided('fence-limit-is-ignored', 'fences exceed their memory limit', 'at the limit', [
    fences,
    'if (table.isFull) throw limitError();',
  ]),
  files(
    'voided-count-includes-blank-lines',
    'the blank lines of an edited file count as voided values',
    'blank lines',
    ['workers/storage/directory/voided-files.ts', 'byte > SPACE && isBlank', 'byte === NEWLINE'],
  ),
  files(
    'repair-skips-sweep',
    'a repair reports no voided values until the background sweep has run',
    'cannot be written',
    ['workers/host/thread-host.ts', 'partitions.length > 0) await', 'false) await'],
  ),
  files(
    'repair-sweeps-unreachable-partitions',
    'a repair waits for an unresponsive node beyond its timeout',
    'only the partitions that it has repaired',
    ['lib/cluster/repair.ts', 'sweepVoided?.(synced,', 'sweepVoided?.(partitions,'],
  ),
];

export const fenceMutants: readonly Mutant[] = [...deleting, ...revealing, ...destroying];
