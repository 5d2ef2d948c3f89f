/**
 * One lifetime of the process that runs the map workload's sequencer. It wraps the world's first
 * client and the timers, so that no response or timer reaches the sequencer after a crash.
 */

import { keyAfterPrefix } from '../../client/bucket/scan.ts';
import type { Client } from '../../client/client.ts';
import { mapPrefix, type RecordKey } from '../../core/base/address.ts';
import { sleepOf } from '../../core/base/time.ts';
import { EntryCounter } from '../../maps/sequencer/counts/entry-counter.ts';
import { Sequencer } from '../../maps/sequencer/sequencer.ts';
import type { SequencerEnvironment } from '../../maps/sequencer/sequencer-parts.ts';
import type { SharedRun } from '../checkers/checked-run.ts';
import { WatchChecker } from '../checkers/watch-checker.ts';
import { itemCacheOf } from '../plan/item-cache.ts';

/**
 * In one of this many runs, the process's clock is behind by {@link CLOCK_LAG_MS}. Its deletes then
 * look old enough to be garbage-collected within the run.
 */
const LAGGING_RUNS = 2;
const CLOCK_LAG_MS = 120_000;

/**
 * A simulated process with its own sequencer. When it crashes, the requests that it has already
 * sent remain in flight.
 */
export class MapProcess {
  readonly sequencer: Sequencer;
  readonly counter: EntryCounter;
  readonly client: SequencerEnvironment['client'] & Pick<Client, 'startRange' | 'startCount'>;
  /**
   * One callback for each operation in flight, which abandons the operation if the process crashes.
   */
  readonly inFlight = new Set<() => void>();
  isAlive = true;
  isStarting = false;
  isCounting = false;
  hasDeclaredIndexes = false;
  /** The checker for this process's watch, or `null` if the run has no watch. */
  watchChecker: WatchChecker | null = null;
  private readonly aborter = new AbortController();

  constructor({
    world,
    plan,
    sometimes,
    buggify,
  }: Pick<SharedRun, 'world' | 'plan' | 'sometimes' | 'buggify'>) {
    const client = world.clients[0]!;
    const whileAlive =
      <Given extends unknown[]>(task: (...given: Given) => void) =>
      (...given: Given) => {
        if (this.isAlive) task(...given);
      };
    const lagMs = Math.floor(plan.seed / 4) % LAGGING_RUNS === 0 ? CLOCK_LAG_MS : 0;
    const { signal } = this.aborter;
    this.client = {
      get ring() {
        return client.ring;
      },
      get outageCount() {
        return client.outageCount;
      },
      get repairCount() {
        return client.repairCount;
      },
      get isObserved() {
        return client.isObserved;
      },
      readCounts: client.readCounts,
      mayRecall: (...request) => client.mayRecall(...request),
      mayRecallRange: (...request) => client.mayRecallRange(...request),
      // The run is synchronous, so a caller could not wait for the promise with which the client yields.
      countRecalled: (...hits) => {
        void client.countRecalled(...hits);
        return null;
      },
      lastOutageOf: (node) => client.lastOutageOf(node),
      startGet: (partition, key, fanout, settings, onDone, onFailed) =>
        client.startGet(
          partition,
          key,
          fanout,
          { ...settings, signal },
          whileAlive(onDone),
          whileAlive(onFailed),
        ),
      startRange: (wanted, settings, onDone, onFailed) =>
        client.startRange(
          wanted,
          { ...settings, signal },
          whileAlive(onDone),
          whileAlive(onFailed),
        ),
      startCount: (wanted, settings, onDone, onFailed) =>
        client.startCount(
          wanted,
          { ...settings, signal },
          whileAlive(onDone),
          whileAlive(onFailed),
        ),
      recall: (location, settings, onDone) =>
        client.recall(location, { ...settings, signal }, whileAlive(onDone)),
      startPut: (partition, key, write, settings, onDone, onFailed) =>
        client.startPut(
          partition,
          key,
          write,
          { ...settings, signal },
          whileAlive(onDone),
          whileAlive(onFailed),
        ),
      minorityError: (...request) => client.minorityError(...request),
      replicaHealthOf: (...replicas) => client.replicaHealthOf(...replicas),
      zoneRoundTripMs: client.zoneRoundTripMs,
      startScan: (wanted, settings, onDone, onFailed) =>
        client.startScan(wanted, { ...settings, signal }, whileAlive(onDone), whileAlive(onFailed)),
      startRepair: (repair, onDone, onFailed) =>
        client.startRepair({ ...repair, signal }, whileAlive(onDone), whileAlive(onFailed)),
    };
    const environment: SequencerEnvironment = {
      client: this.client,
      time: {
        get nowMs() {
          return world.nowMs;
        },
        get wallMs() {
          return world.wallMs - lagMs;
        },
        sleep: sleepOf((durationMs, task) => world.at(world.nowMs + durationMs, whileAlive(task))),
      },
      ring: world.ring,
      replication: world.config.replication,
      limits: world.config.limits,
      ...itemCacheOf(plan),
      probe: { sometimes, buggify },
      onSharedCommit: (itemCount) => {
        sometimes('maps: changes of one item share a write', itemCount === 1);
        sometimes('maps: changes of several items share a transaction', itemCount > 1);
      },
    };
    this.sequencer = new Sequencer(environment);
    this.counter = new EntryCounter(this.sequencer, environment);
  }

  /** Watches all items of the map, and checks the changes that are delivered (I22). */
  watch({ model, report }: Pick<SharedRun, 'model' | 'report'>): void {
    const watchChecker = new WatchChecker(report, model);
    const prefix = mapPrefix('m');
    const [from, to] = [prefix as RecordKey, keyAfterPrefix(prefix) as RecordKey];
    this.sequencer.changes.add({ from, to, onChange: watchChecker.onChange });
    this.watchChecker = watchChecker;
  }

  /** Aborts all requests of this process, including those that its client has not sent yet. */
  abortRequests(): void {
    this.aborter.abort();
  }

  crash(): void {
    this.isAlive = false;
    for (const giveUp of [...this.inFlight]) giveUp();
  }
}
