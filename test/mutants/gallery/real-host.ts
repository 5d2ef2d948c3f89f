/** Mutants of the bugs that the sweeps of maps have found, and of the checks of a module's maps. */
import { detectedIn, type Mutant } from '../mutant.ts';

const onHost = detectedIn('sim/real-host');
const inSearch = detectedIn('cli/sim-workload');
const onWatch = detectedIn('sim/watch-interruptions');
const watches = 'lib/maps/sequencer/watch/item-watches.ts';
const sharedItems = 'workers/shared/shared-items.ts';
const reads = 'lib/maps/sequencer/reads/linearizable-reads.ts';
const everyRead = 'the reads of maps keep their guarantees';

export const realHostMutants: readonly Mutant[] = [
  onHost(
    'writer-transfers-its-buffer',
    'a writer hands out the buffer that it reuses, which the receiver of a frame then owns too',
    'a seed repeats exactly',
    [
      'lib/core/base/bytes.ts',
      'return bytes.slice(0, length);',
      'return bytes.subarray(0, length);',
    ],
  ),
  onHost(
    'overtaken-read-is-retried',
    'after a failover, a read is repeated although it can then see a later write of its client',
    'sees no later write of its client',
    [sharedItems, 'if (read?.isOvertaken) throw stoppedError(operation, true);'],
  ),
  onHost(
    'closing-host-starts-callbacks',
    "the callback of an update starts after close() in the host's process",
    'starts no callback while it hands over',
    [sharedItems, 'if (this.closing.signal.aborted) throw closedError(operation);'],
  ),
  onHost(
    'ended-thread-starts-nodes',
    'an inline thread still handles control calls after it has been ended',
    'a thread that has been ended starts no node',
    ['workers/host/inline-thread.ts', "this.task.controlPort.removeAllListeners('message');"],
  ),
  onWatch(
    'initial-listing-postpones-expiry',
    "the initial listing of a watch replaces an item's expiry time with an outdated one",
    'with initial: true',
    [watches, 'scheduleIfEarlier(location, item.expiresMs)', 'schedule(location, item.expiresMs)'],
  ),
  onWatch(
    'expiry-scan-postpones-expiry',
    "the scan for expiry times replaces an item's expiry time with an outdated one",
    'with initial: false',
    [watches, 'scheduleIfEarlier({ partition,', 'schedule({ partition,'],
  ),
  onWatch(
    'watch-reports-expiry-of-unlisted-item',
    'after a crash, a watch reports the expiry of an item that it has never listed',
    'its initial listing has omitted',
    [watches, 'if (item.value === null) open.watch.mayMiss(location);'],
  ),
  detectedIn('sim/isolation/expiry-moments')(
    'watch-omits-held-item',
    'a watch omits an expired item, and then reports that a transaction has replaced it',
    'has seen an expired item as live',
    [watches, 'if (holds.isAnyDue)', 'if (false)'],
  ),
  detectedIn('sim/map-in-doubt-writes')(
    'repeated-count-ignores-writes-in-doubt',
    'the next host counts on the nodes before it has resolved the writes of the crashed one',
    'counts no items on the nodes',
    [
      'lib/maps/sequencer/access/isolation-host.ts',
      'if (!sequencer.isSettled) return UNKNOWN_COUNT;',
    ],
  ),
  detectedIn('sim/failovers')(
    'late-join-has-no-node',
    'a join that a failover has delayed waits forever for its node',
    'a join that reaches the members after a failover',
    ['workers/host/host-ring.ts', 'this.addMissingNodes();'],
  ),
  detectedIn('sim/admission/empty-deletes')(
    'empty-delete-overtakes-write-in-doubt',
    "a transaction's delete finds nothing, and its client's earlier write is then applied",
    'creates after its timeout',
    ['lib/maps/api/transactions/run-transaction.ts', ' && !mayOvertake'],
  ),
  detectedIn('sim/admission/empty-deletes')(
    'empty-delete-of-retry-is-unconfirmed',
    "a delete in a retry without a reservation overtakes its client's earlier write",
    'its first snapshot has expired',
    ['lib/maps/api/transactions/attempt.ts', ' || this.mayOvertake'],
  ),
  inSearch(
    'search-meets-stale-get',
    'a get returns the first value that the cache has had for its item',
    everyRead,
    [
      reads,
      'export class LinearizableReads {',
      'export class LinearizableReads {\n  private readonly firstReads: Record<string, FoundItem | null> = {};',
    ],
    [
      reads,
      'rows.get(location.recordKey, this.lookupOf(settings));',
      '(this.firstReads[location.recordKey] ??= rows.get(location.recordKey, this.lookupOf(settings)));',
    ],
  ),
  inSearch('search-meets-stale-index', 'a cached index range misses an inserted entry', everyRead, [
    'lib/maps/sequencer/cache/row-cache.ts',
    'this.invalidate(location, isBulk, entry === null ? items[0]!.write : NO_ITEM);',
    'if (entry === null) this.invalidate(location, isBulk, items[0]!.write);',
  ]),
];
