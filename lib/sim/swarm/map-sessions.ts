/**
 * The map workload of a run. Its sessions read and update the items of one map, both individually
 * and in transactions. The process that runs the map's sequencer crashes at random times, with
 * operations in flight, and the next process starts without its in-memory state.
 *
 * In half of the runs, all nodes crash with the sequencer, and their messages in flight are lost.
 * In the other half, the nodes keep running. That is harsher than any real crash, because the
 * writes of the dead sequencer still arrive.
 */

import type { RequestSettings } from '../../client/client.ts';
import {
  INTENT_PREFIX,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../core/base/address.ts';
import { GROUP_SEPARATOR } from '../../core/base/key.ts';
import type { Prng } from '../../core/base/prng.ts';
import { run, type Steps } from '../../core/base/steps.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { EMPTY_VECTOR } from '../../core/clock/version-vector.ts';
import { isRingletError, problemOf } from '../../core/errors.ts';
import { drawExponential } from '../../core/network/latency.ts';
import { partitionOf, type Ring } from '../../core/ring/ring.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import { findItem, type Item, writeAsItem } from '../../maps/contract/format/item.ts';
import { majorityOf } from '../../maps/contract/format/quorum.ts';
import { type NewValue, REMOVAL } from '../../maps/contract/store/item-change.ts';
import type { SharedRun } from '../checkers/checked-run.ts';
import { checkCount, type IndexCount, selectionOf } from '../checkers/index-counts.ts';
import {
  defineIndexes,
  entryOfWriter,
  missingEntry,
  sessionIndexer,
} from '../checkers/index-entries.ts';
import { type FoundValue, ItemHistory, type ItemOperation } from '../checkers/item-history.ts';
import { hasExpirySteps, ITEM_TTL_MS } from '../faults/process-faults.ts';
import type { Plan } from '../plan/plan.ts';
import { countedRecord, listedRecord } from './listed-record.ts';
import { MapProcess } from './map-process.ts';

interface MapSessionsOptions extends SharedRun {
  readonly random: Prng;
  readonly log: ((line: string) => void) | null;
}

const KEY_COUNT = 4;
/**
 * The probability that the sequencer's process crashes before an operation. The first rate applies
 * if the nodes survive, and the second if they crash too.
 */
const CRASH_RATE = 0.01;
const CRASH_WITH_NODES_RATE = 0.03;
/**
 * Above this operation rate, the crash probability is scaled down so that crashes per second stay
 * constant. A cluster that crashes constantly would write very little.
 */
const OPERATIONS_PER_SECOND_MAX = 1_000;
/**
 * The number of read-only operations after all nodes have crashed. Their results are compared to
 * check that reads are stable (I20).
 */
const FIRST_READ_COUNT = 12;
/** The startup time of a process after a crash. */
const START_MS = 5;
/**
 * If the tombstone GC period is at most this long, a restarted process waits several GC periods
 * before it uses its maps. The wait lets the nodes garbage collect tombstones before crash recovery
 * replays any interrupted transaction.
 */
const IDLE_COLLECT_MS_MAX = 75;
const IDLE_PERIOD_COUNT = 8;
const RETRY_DELAY_MS = 50;
/** An operation sends several requests in sequence, so its timeout allows for this many zone round trips. */
const ROUND_TRIP_COUNT = 10;
const CALL_ITEM_COUNT_MAX = 16;
/**
 * The fraction of nodes that restart immediately after a process crash. The fault injector restarts
 * the rest later.
 */
const RESTART_RATE = 0.8;
/**
 * In one of this many runs, the map has no watch, so a write does not need the value that it
 * replaces.
 */
const UNWATCHED_RUNS = 3;
/** In one of this many runs, the map has secondary indexes. */
const INDEXED_RUNS = 2;
/** In one of this many runs, the sessions send their operations from random locations. */
const LOCATED_RUNS = 5;
/** The fraction of operations that verify an item's index entries, if the map has indexes. */
const INDEX_CHECK_RATE = 0.2;
/** The time within which all map operations must complete once the cluster has recovered. */
const DRAIN_MS_MAX = 120_000;
/**
 * The time to wait for map operations right after healing, when replicas may be stale and members
 * may be missing.
 */
const RECOVERING_DRAIN_MS_MAX = 2_000;
/** The fraction of scans that count the item instead of listing it. */
const COUNT_RATE = 0.25;

/**
 * Returns the number of map sessions in a plan, or 0 if its limits do not allow a concurrent
 * request for each item.
 */
export function mapSessionsOf(plan: Plan): number {
  const { mapSessions = 0, clientSentCountMax, clientHeldCountMax, coordinatorCountMax } = plan;
  const requestCountMax = clientSentCountMax + clientHeldCountMax;
  // A low limit on a coordinator's concurrent requests is acceptable if the client can queue the
  // requests that the coordinator rejects.
  const isEnough = coordinatorCountMax >= KEY_COUNT || clientHeldCountMax >= KEY_COUNT;
  return requestCountMax >= 4 * KEY_COUNT && isEnough ? mapSessions : 0;
}

/** Returns the timeout of a map operation. */
export function mapTimeoutOf(plan: Plan, { config }: SharedRun['world']): number {
  // A client that may send only a few requests at a time reads the items of a call one after the other.
  const queuedCount = Math.floor((CALL_ITEM_COUNT_MAX * plan.n) / plan.clientSentCountMax);
  return plan.timeoutMs + (ROUND_TRIP_COUNT + queuedCount) * 2 * config.zoneLatencyMs;
}

/**
 * Returns the partitions that the map workload writes to: those of its items and that of the
 * transaction intents.
 */
export function mapPartitionsOf(ring: Ring): readonly PartitionId[] {
  const items = itemKeysOf(ring).map(({ partition }) => partition);
  return [...items, partitionOf(ring, INTENT_PREFIX)];
}

/**
 * Returns the record key and partition of each item in the map workload. The odd items each have a
 * group of their own, which a get loads into the cache, and which leaves them in different partitions.
 */
function itemKeysOf(ring: Ring): readonly { key: RecordKey; partition: PartitionId }[] {
  return Array.from({ length: KEY_COUNT }, (_, index) => {
    const start = recordKey(mapPrefix('m'), `i${index}`);
    const key = index % 2 === 0 ? start : recordKey(start, `${GROUP_SEPARATOR}k`);
    return { key, partition: partitionOf(ring, start) };
  });
}

export class MapSessions {
  private readonly options: MapSessionsOptions;
  private readonly locations: readonly ItemLocation[];
  private readonly history = new ItemHistory();
  private readonly ttlMs: number;
  /** All operations share these quorums, like the requests of one call that lasts for the whole run. */
  private readonly replication: RequestSettings['replication'];
  private process: MapProcess;
  /** All processes of the run so far, including the current one, oldest first. */
  private readonly processes: MapProcess[] = [];
  /** The index counts that have not been checked yet. */
  private readonly counts: IndexCount[] = [];
  /** All operations on an indexed map. The history discards those that it has checked. */
  private readonly operations: ItemOperation[] = [];
  private readsLeft = 0;
  private isRunning = false;
  private hasReadAll = false;
  private endMs = 0;
  /** The number of successful writes. `transactionCount` counts those that wrote several items. */
  changeCount = 0;
  transactionCount = 0;

  constructor(options: MapSessionsOptions) {
    const { world } = options;
    this.options = options;
    this.replication = majorityOf(world.config.replication);
    this.ttlMs = hasExpirySteps(options.plan) ? ITEM_TTL_MS : NO_EXPIRY;
    this.locations = itemKeysOf(world.ring).map(({ key, partition }) => ({
      partition,
      recordKey: key,
    }));
    this.process = this.startProcess();
  }

  private startProcess(): MapProcess {
    const started = new MapProcess(this.options);
    if (this.options.plan.seed % UNWATCHED_RUNS !== 0) started.watch(this.options);
    this.processes.push(started);
    return started;
  }

  /** True if all nodes crash together with the sequencer's process in this run. */
  private get crashesNodes(): boolean {
    return this.options.plan.seed % 2 === 0;
  }

  /** The probability that the process crashes before an operation. */
  private get crashRate(): number {
    const { operationsPerSecond } = this.options.plan;
    const fraction = this.crashesNodes ? CRASH_WITH_NODES_RATE : CRASH_RATE;
    return fraction * Math.min(1, OPERATIONS_PER_SECOND_MAX / operationsPerSecond);
  }

  /** The delay between a process crash and the first operation of the next process. */
  private get startMs(): number {
    const { collectMs } = this.options.plan;
    return collectMs <= IDLE_COLLECT_MS_MAX ? IDLE_PERIOD_COUNT * collectMs : START_MS;
  }

  private begin(keys: readonly RecordKey[]): ItemOperation {
    const operation = this.history.begin(keys, this.options.world.nowMs, this.processes.length - 1);
    if (this.isIndexed) this.operations.push(operation);
    return operation;
  }

  private get settings(): RequestSettings {
    const { world, plan } = this.options;
    return {
      replication: this.replication,
      timeoutMs: mapTimeoutOf(plan, world),
      signal: null,
      required: EMPTY_VECTOR,
      location: this.drawLocation(),
    };
  }

  /** Returns a random node or rack, or no location. The final checks never have a location. */
  private drawLocation(): string | undefined {
    const { world, plan, random } = this.options;
    if (!this.isRunning || plan.seed % LOCATED_RUNS !== LOCATED_RUNS - 1) return undefined;
    const { id, rack } = random.pick(world.clients[0]!.ring.members);
    return random.chance(0.25) ? undefined : random.pick([id, rack ?? id]);
  }

  start(endMs: number): void {
    this.isRunning = true;
    this.endMs = endMs;
    if (this.isIndexed) {
      // The indexes are defined a little later, so that there are items to backfill.
      const startMs = this.options.world.nowMs;
      this.options.world.at(startMs + (endMs - startMs) / 40, () => this.declareIndexes());
    }
    for (let index = 0; index < mapSessionsOf(this.options.plan); index++) this.scheduleNext();
  }

  stop(): void {
    this.isRunning = false;
  }

  /**
   * Waits for all operations to complete, reads all items, and checks the history for
   * linearizability (I19).
   * @param isAtRest True if the cluster has recovered, in which case the items must be readable
   * (I17).
   */
  check(isAtRest: boolean): void {
    if (mapSessionsOf(this.options.plan) === 0) return;
    const { world, plan, model, report, isOver } = this.options;
    const endMs = world.nowMs + (isAtRest ? DRAIN_MS_MAX : RECOVERING_DRAIN_MS_MAX);
    const isIdle = () => this.process.inFlight.size === 0;
    this.hasReadAll = false;
    while (!isOver()) {
      world.runUntil(endMs, () => isOver() || isIdle());
      if (isIdle() && this.hasReadAll) break;
      if (world.nowMs >= endMs) {
        // The items must be readable only if faults stay within what the quorums tolerate.
        // Otherwise, nodes may be lost permanently, or all replicas of an item may be corrupt.
        if (isAtRest && plan.isWithinModel)
          report('I17 liveness', 'the items of a map cannot be read after recovery');
        break;
      }
      // An attempt can fail without taking any virtual time, so the loop must advance the clock
      // before it retries.
      world.runUntil(world.nowMs + RETRY_DELAY_MS, isOver);
      if (isIdle()) this.readAll();
    }
    // An item must be linearizable however many replicas it has lost. A read that may miss its
    // latest write has to fail until the loss is accepted.
    const isChecked = () => !model.mayRevertItems;
    const earlierMaxima = this.processes.map(({ sequencer }) => sequencer.earlierMax);
    const found = this.history.check(isChecked, this.crashesNodes, earlierMaxima);
    if (found !== null) report(found.checker, found.problem);
    const keys = this.locations.map(({ recordKey }) => recordKey);
    for (const count of this.counts.splice(0)) {
      const problem = checkCount(count, keys, this.operations);
      if (problem !== null) report('I23 indexes', problem);
    }
  }

  /**
   * Writes all items in one transaction, and reports a liveness violation (I17) if the running
   * nodes cannot complete it.
   */
  changeAll(): void {
    const { world, plan, report, isOver } = this.options;
    if (mapSessionsOf(plan) === 0) return;
    const { transactionCount } = this;
    const endMs = world.nowMs + DRAIN_MS_MAX;
    const keys = this.locations.map(({ recordKey }) => recordKey);
    while (this.transactionCount === transactionCount && !isOver()) {
      if (world.nowMs >= endMs) {
        report('I17 liveness', 'the items of a map cannot be written');
        return;
      }
      if (this.process.inFlight.size === 0) this.change(this.locations, this.begin(keys), false);
      world.runUntil(world.nowMs + RETRY_DELAY_MS, isOver);
    }
  }

  /** Stops the application, as the user must before accepting a loss. The next process starts idle. */
  exit(): void {
    this.process.crash();
    this.process.abortRequests();
    this.process = this.startProcess();
  }

  /** Declares the indexes as a starting application does, and checks all items and their entries. */
  checkRecovered(): void {
    if (this.isIndexed) this.declareIndexes();
    this.check(true);
  }

  private get isIndexed(): boolean {
    return Math.floor(this.options.plan.seed / 2) % INDEXED_RUNS === 0;
  }

  private declareIndexes(): void {
    this.process.hasDeclaredIndexes = true;
    const { sequencer, inFlight } = this.process;
    const end = () => inFlight.delete(end);
    // Once an index is marked as complete, every item must have an entry in it.
    const onDone = () => {
      end();
      for (const location of this.locations) this.readEntry(location, () => {});
    };
    inFlight.add(end);
    run(defineIndexes(sequencer, 'm', this.locations, this.settings), onDone, end);
  }

  /** Verifies an item's index entries while writes to the item are blocked (I23). */
  private readEntry(location: ItemLocation, then: () => void): void {
    const { world, model, report, sometimes } = this.options;
    const { sequencer, inFlight } = this.process;
    const end = () => {
      inFlight.delete(end);
      then();
    };
    const onDone = (problem: string | null) => {
      sometimes('maps: the index entry of an item is checked', true);
      if (problem !== null && !model.mayRevertItems) report('I23 indexes', problem);
      end();
    };
    inFlight.add(end);
    run(missingEntry(sequencer, world.ring, location, this.settings), onDone, end);
  }

  /** Counts index entries concurrently with the sessions' operations (I23). */
  private countEntries(): void {
    const { world, random, sometimes } = this.options;
    const own = this.process;
    const { sequencer, counter, inFlight } = own;
    // As for I20, the messages of a crashed process must have been lost, as they are in a real crash.
    if (own.isCounting || (!this.crashesNodes && this.processes.length > 1)) return;
    const indexes = sequencer.indexes.indexesOf('m').filter(({ isWhole }) => isWhole);
    if (indexes.length === 0) {
      // Like a query, a count resumes a backfill that a crash has interrupted.
      if (this.processes.length > 1 && !own.hasDeclaredIndexes) this.declareIndexes();
      return;
    }
    const value = random.pick([null, entryOfWriter(0), entryOfWriter(1)]);
    const selection = selectionOf(world.ring, 'm', random.pick(indexes), value);
    const isRacing = sequencer.indexes.tracker.pendingIn(selection.ranges).length > 0;
    const beganMs = world.nowMs;
    const end = () => {
      inFlight.delete(end);
      own.isCounting = false;
    };
    inFlight.add(end);
    own.isCounting = true;
    run(
      counter.count(selection, sessionIndexer, this.settings),
      (count) => {
        end();
        sometimes('maps: an index count must read the items', count === null);
        if (typeof count !== 'number' || this.options.model.mayRevertItems) return;
        sometimes('maps: an index count reads only entries', true);
        sometimes('maps: an index count has pending entries', isRacing);
        sometimes('maps: index entries are counted after a crash', this.processes.length > 1);
        this.counts.push({ value, beganMs, endedMs: world.nowMs, count });
      },
      (error) => {
        if (!isRingletError(error)) throw error;
        end();
      },
    );
  }

  private readAll(): void {
    const { world } = this.options;
    const keys = this.locations.map(({ recordKey }) => recordKey);
    const operation = this.begin(keys);
    let found: readonly Item[] = [];
    const decide = (items: readonly Item[]) => {
      found = items;
      operation.found = items.map(foundValueOf);
      return items.map(() => null);
    };
    const steps = this.process.sequencer.change('read', this.locations, decide, this.settings);
    this.follow(operation, steps, () => {
      // The callback may have seen the staged write of a caller that gave up, which is delivered only at its commit.
      for (const [index, location] of this.locations.entries())
        this.process.watchChecker?.onRead(location, found[index]!);
      operation.end('done', world.nowMs);
      this.hasReadAll = true;
    });
  }

  private scheduleNext(): void {
    const { world, plan, random } = this.options;
    const meanMs = (1_000 * mapSessionsOf(plan)) / plan.operationsPerSecond;
    const timeMs = world.nowMs + Math.max(1, meanMs * drawExponential(random));
    if (this.isRunning && timeMs < this.endMs) world.at(timeMs, () => this.act());
  }

  private act(): void {
    const { plan, random } = this.options;
    if (random.chance(this.crashRate)) this.crashAndRestart();
    if (this.process.isStarting) {
      this.scheduleNext();
      return;
    }
    if (this.isIndexed && random.chance(INDEX_CHECK_RATE)) {
      this.countEntries();
      this.readEntry(random.pick(this.locations), () => this.scheduleNext());
      return;
    }
    const { scanShare = 0 } = plan;
    if (scanShare > 0 && random.chance(scanShare)) {
      this.scan(random.pick(this.locations));
      return;
    }
    const count = random.pick([1, 1, 1, 2, 3]);
    const locations = random.shuffle(this.locations).slice(0, count);
    const operation = this.begin(locations.map(({ recordKey }) => recordKey));
    const isReading = this.readsLeft > 0;
    if (isReading) this.readsLeft--;
    if (count === 1 && !isReading && random.chance(0.15)) this.set(locations[0]!, operation);
    else this.change(locations, operation, isReading);
  }

  /**
   * Crashes the current process and starts the next one. Writes that were in flight are left in
   * doubt.
   */
  private crashAndRestart(): void {
    const { world, random } = this.options;
    this.process.crash();
    if (this.crashesNodes) {
      this.process.abortRequests();
      this.readsLeft = FIRST_READ_COUNT;
      const nodes = world.nodes.filter((node) => world.isUp(node));
      world.killProcess();
      for (const node of nodes) if (random.chance(RESTART_RATE)) world.restart(node);
    }
    const next = this.startProcess();
    next.isStarting = true;
    this.process = next;
    world.at(world.nowMs + this.startMs, () => {
      next.isStarting = false;
    });
  }

  /** Looks for an item in a scan, which must not miss the result of any completed operation (I19). */
  private scan(location: ItemLocation): void {
    const { world, random, sometimes } = this.options;
    const { sequencer, client } = this.process;
    const { settings } = this;
    const operation = this.begin([location.recordKey]);
    function* steps(): ReturnType<typeof listedRecord> {
      yield* sequencer.ready(settings);
      if (random.chance(COUNT_RATE))
        return yield* countedRecord(client, location, settings, random);
      return yield* listedRecord(client, location, settings, random);
    }
    this.follow(operation, steps(), (record) => {
      sometimes('maps: a scan is checked', record !== 'omitted');
      if (record !== 'omitted')
        operation.found = [foundValueOf(writeAsItem(findItem(record, false)))];
      operation.end('scanned', world.nowMs);
    });
  }

  private set(location: ItemLocation, operation: ItemOperation): void {
    operation.writes = operation.keys;
    const next = newValue(operation.id, this.ttlMs);
    this.follow(
      operation,
      this.process.sequencer.set('set', location, next, this.settings),
      (sequenceNumber) => this.endChange(operation, sequenceNumber),
    );
  }

  private change(
    locations: readonly ItemLocation[],
    operation: ItemOperation,
    isReading: boolean,
  ): void {
    const { world, random, acknowledgedItems } = this.options;
    // An operation only reads, aborts in its callback, or writes some or all of the items that it
    // read.
    const drawn = random.pick(['read', 'abort', 'some', 'all', 'all', 'all'] as const);
    const kind = isReading ? 'read' : drawn;
    const decide = (items: readonly Item[]): (NewValue | null)[] => {
      operation.found = items.map(foundValueOf);
      if (kind === 'abort') throw ABORTED_UPDATE;
      const isKept = (index: number) => kind === 'read' || (kind === 'some' && index > 0);
      operation.writes = operation.keys.filter((_, index) => !isKept(index));
      operation.deletes = operation.writes.filter(() => random.chance(0.1));
      for (const key of operation.deletes) acknowledgedItems.onDeleting(key, world.nowMs);
      return operation.keys.map((key, index) => {
        if (isKept(index)) return null;
        return operation.deletes.includes(key)
          ? { ...REMOVAL, indexer: sessionIndexer }
          : newValue(operation.id, this.ttlMs);
      });
    };
    if (kind === 'read' && locations.length === 1) {
      const settings = { ...this.settings, isBatched: operation.id % 2 === 0 };
      const steps = this.process.sequencer.read(locations[0]!, settings);
      this.follow(operation, steps, (item) => {
        operation.found = [foundValueOf(item)];
        operation.end('done', world.nowMs);
      });
      return;
    }
    const steps = this.process.sequencer.change('change', locations, decide, this.settings);
    this.follow(operation, steps, (sequenceNumbers) => {
      const [written] = operation.writes;
      const index = written === undefined ? -1 : operation.keys.indexOf(written);
      this.endChange(operation, sequenceNumbers[index] ?? 0);
    });
  }

  /** Records that a write succeeded, and checks that watchers were notified. */
  private endChange(operation: ItemOperation, sequenceNumber: number): void {
    operation.end('done', this.options.world.nowMs, sequenceNumber);
    // Deletes are skipped, because deleting a missing item does not notify watchers.
    const written = operation.writes.filter((key) => !operation.deletes.includes(key));
    for (const location of this.locations) {
      if (!written.includes(location.recordKey)) continue;
      this.process.watchChecker?.onChanged(location.recordKey, sequenceNumber);
      this.options.acknowledgedItems.onAcknowledged(
        { ...location, sequenceNumber },
        operation.beganMs,
      );
    }
  }

  private follow<Result>(
    operation: ItemOperation,
    steps: Steps<Result>,
    onDone: (result: Result) => void,
  ): void {
    const { world, log, sometimes } = this.options;
    const { inFlight } = this.process;
    const end = (finish: () => void) => {
      inFlight.delete(giveUp);
      finish();
      log?.(`map: o${operation.id} ${operation.outcome}`);
      this.scheduleNext();
    };
    const giveUp = () => end(() => operation.end('open', world.nowMs));
    inFlight.add(giveUp);
    run(
      steps,
      (result) =>
        end(() => {
          onDone(result);
          if (operation.writes.length > 0) this.changeCount++;
          if (operation.writes.length > 1) this.transactionCount++;
        }),
      (error) =>
        end(() => {
          if (error === ABORTED_UPDATE) {
            operation.end('done', world.nowMs);
            return;
          }
          if (!isRingletError(error)) throw error;
          log?.(`map: o${operation.id}: ${problemOf(error)}`);
          sometimes('maps: a change is in doubt', !error.definite);
          operation.end(error.definite ? 'failed' : 'open', world.nowMs);
        }),
    );
  }
}

/** The error that an update callback throws to abort its update. */
const ABORTED_UPDATE = new Error('refused');

/** Returns a value that encodes the ID of the operation that writes it. */
function newValue(operation: number, ttlMs: number): NewValue {
  const value = new Uint8Array([operation, operation >>> 8, operation >>> 16]);
  return { value, ttlMs, expiresMs: NO_EXPIRY, indexer: sessionIndexer };
}

function foundValueOf({ value, ticket: sequenceNumber }: Item): FoundValue {
  return {
    sequenceNumber,
    writer: value === null ? -1 : value[0]! | (value[1]! << 8) | (value[2]! << 16),
  };
}
