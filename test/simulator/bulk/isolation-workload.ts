/**
 * The workload that checks strict serializability (I34). Concurrent sessions use one map through single
 * writes, both forms of transactions, snapshots, reads of several items (`isolation-calls.ts`), and
 * listings and exports of any length (`long-listings.ts`). The
 * process can crash with calls in flight. Some runs also have watches (`watch-check.ts`).
 *
 * Each run of a callback is recorded as a read of the staged order (`staged-order.ts`), and the run whose
 * outcome the caller gets as a read of the commits. Only the last attempt of a
 * transaction is also recorded as a write. Every attempt writes new values, so a transaction that has
 * committed twice leaves values that no order explains.
 */

import type { Prng } from '../../../lib/core/base/prng.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { problemOf, RingletError } from '../../../lib/core/errors.ts';
import { withExpiry } from '../../../lib/maps/api/options/expiry.ts';
import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { runSnapshot } from '../../../lib/maps/api/transactions/run-snapshot.ts';
import { runTransaction } from '../../../lib/maps/api/transactions/run-transaction.ts';
import { transact } from '../../../lib/maps/api/transactions/transact.ts';
import type { SnapshotMap, TransactionMap } from '../../../lib/maps/api/transactions/views.ts';
import { type Operation, SerialHistory } from '../checkers/serial-history.ts';
import type { ReadStep, SetStep, StagedWrites, Step } from '../checkers/serial-model.ts';
import type { BulkProcess, Outcome } from './bulk-process.ts';
import {
  deletionOf,
  IsolationCalls,
  readStepOf,
  runQuery,
  storedValueOf,
} from './isolation-calls.ts';
import { playMinorityWrites } from './minority-writes.ts';
import { itemKeyOf, KEYS } from './range-keys.ts';
import {
  COLOR_COUNT,
  getManyOf,
  getOf,
  type RangeQuery,
  type RangeValue,
} from './range-queries.ts';
import { StagedOrder } from './staged-order.ts';
import { WatchCheck } from './watch-check.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

const TRANSACTION_SESSION_COUNT = 3;
const TRANSACTIONS_PER_SESSION = 2;
const WRITES_PER_SESSION = 4;
const SNAPSHOTS_PER_SESSION = 1;
/** Readers stay active until the writers have ended, up to this many reads each. */
const READ_COUNT_MAX = 10;
const READER_COUNT = 2;
const LONG_LISTING_COUNT_MAX = 3;
const ABORT_RATE = 0.1;
/** The fraction of rounds in which the process crashes, after up to this many acknowledged writes. */
const CRASH_RATE = 0.15;
const WRITE_COUNT_MAX = 20;
/** The fraction of rounds that leave writes on a minority of their replicas. */
const MINORITY_RATE = 0.4;
const INDEXED_MINORITY_RATE = 0.15;
const TOGGLED_COUNT = 6;
/** The fraction of rounds in which further sessions contend for one item, and the number of updates of each. */
const CONTENTION_RATE = 0.25;
const CONTENDED_COUNT = 4;
const CONTENDED_CRASH_RATE = 0.4;
const PAUSE_MS_MAX = 20;
/** The fraction of the runs that have watches. A watch deletes expired items, and keeps writes from being blind. */
const WATCH_RATE = 0.45;
const LEASE_MS = 250;
const WATCH_DELAY_MS_MAX = 400;
/** On a healthy cluster, all values expire, and all changes are reported, within this time. */
const EXPIRY_MS_MAX = 20_000;

/** The logical time and the Unix time of an event. */
interface Moment {
  readonly tick: number;
  readonly wallMs: number;
}

type SnapshotReads = (
  map: SnapshotMap<RangeValue>,
  steps: Step[],
  own: BulkProcess,
) => Promise<void>;

export class IsolationWorkload implements Workload {
  private readonly options: WorkloadOptions;
  private readonly history = new SerialHistory();
  private readonly calls: IsolationCalls;
  private readonly watches: WatchCheck;
  /** Draws the start of each watch, or is `null` if the run has none. */
  private readonly watchRandom: Prng | null;
  /** Draws the long listings, or is `null` if the run has none. */
  private readonly listingRandom: Prng | null;
  private readonly staging = new StagedOrder();

  constructor(options: WorkloadOptions) {
    this.options = options;
    this.calls = new IsolationCalls(options.random, options.variants, options.time);
    this.watches = new WatchCheck(options.deployment);
    const random = options.random.split('watches');
    this.watchRandom = random.chance(WATCH_RATE) ? random : null;
    this.listingRandom = options.variants && options.random.split('long listings');
    options.deployment.onStaged = (change, isWithdrawn) => {
      this.staging.record(change, isWithdrawn, this.history.tick());
      // The next sequencer does not know the staged changes of this one.
      if (!isWithdrawn)
        options.deployment.afterExit(() => this.staging.record(change, true, this.history.tick()));
    };
  }

  async playRound(): Promise<void> {
    const { deployment, random } = this.options;
    // These calls run alone, because the sessions usually overwrite an item before it expires.
    if (this.watchRandom !== null && this.history.operations.length === 0) {
      void this.watch();
      if (this.crossesExpiry)
        for (const isSnapshot of [false, true]) await this.crossExpiry(isSnapshot);
    }
    if (random.chance(this.calls.hasIndex ? INDEXED_MINORITY_RATE : MINORITY_RATE))
      return await this.toggleOnMinority();
    if (random.chance(CRASH_RATE)) deployment.interruptAfter(1 + random.int(WRITE_COUNT_MAX));
    await this.playSessions();
    deployment.cancelInterruption();
  }

  /** Inserts absent items and deletes present ones. */
  private async toggleOnMinority(): Promise<void> {
    const { calls, options } = this;
    const found = await this.read(getManyOf(KEYS));
    if (found === undefined) return;
    const present = new Map(found.result as [string, number][]);
    const toggle = (key: string) =>
      this.write(present.has(key) ? { kind: 'delete', key } : calls.drawSet(key, NO_EXPIRY));
    await playMinorityWrites(options, {
      hasIndex: calls.hasIndex,
      write: () => Promise.all(options.random.shuffle(KEYS).slice(0, TOGGLED_COUNT).map(toggle)),
      read: () => this.read(calls.drawRangeQuery()),
    });
  }

  private get crossesExpiry(): boolean {
    return this.watchRandom !== null && this.calls.ttlRate > 0;
  }

  finalSteps(): readonly (() => Promise<boolean>)[] {
    const readAll = async () => (await this.read(getManyOf(KEYS))) !== undefined;
    const play = () => this.playSessions().then(() => true);
    return [readAll, play, () => this.transaction(), readAll, () => this.awaitWatches()];
  }

  check(): void {
    const found = this.history.check();
    if (found !== null) this.options.report(found.problem, found.timeline);
    const problem = this.watches.check();
    if (problem !== null) this.options.report(problem);
  }

  private async awaitWatches(): Promise<boolean> {
    const { deployment, time, report } = this.options;
    for (
      const endMs = time.nowMs + EXPIRY_MS_MAX;
      this.watchRandom !== null;
      await time.sleep(100)
    ) {
      const own = await deployment.enter();
      const { result } = await own.endOf(getManyOf(KEYS).run(this.map(own)));
      if (result === undefined) return false;
      const problem = this.watches.compareWith(new Map(result as [string, number][]));
      if (problem === null) break;
      if (time.nowMs < endMs) continue;
      // An expiry is reported once its delete has a quorum, so the nodes that a crash has left down must restart.
      if (!deployment.areAllNodesUp) return false;
      report(problem);
      break;
    }
    return true;
  }

  private async watchLater(random: Prng): Promise<void> {
    await this.options.time.sleep(random.int(WATCH_DELAY_MS_MAX));
    await this.watch();
  }

  private async watch(): Promise<void> {
    const own = await this.options.deployment.enter();
    await this.watches.watch(own, this.map(own), this.watchRandom!.chance(0.5));
  }

  private async playSessions(): Promise<void> {
    let isWriting = true;
    if (this.watchRandom !== null) void this.watchLater(this.watchRandom);
    const play = async (count: number, act: () => Promise<unknown>) => {
      for (let done = 0; done < count && isWriting; done++) {
        await this.pause(0.5);
        await act();
      }
    };
    const read = () => play(READ_COUNT_MAX, () => this.read(this.calls.drawQuery(false)));
    const transactions = () => play(TRANSACTIONS_PER_SESSION, () => this.transaction());
    const writers = Promise.all([
      play(WRITES_PER_SESSION, () => this.write()),
      play(Number(this.crossesExpiry), () => this.crossExpiry(this.options.random.chance(0.5))),
      this.options.random.chance(CONTENTION_RATE) && this.contend(),
      play(SNAPSHOTS_PER_SESSION, () => this.snapshot()),
      ...Array.from({ length: TRANSACTION_SESSION_COUNT }, transactions),
    ]);
    await Promise.all([
      writers.then(() => {
        isWriting = false;
      }),
      ...Array.from({ length: READER_COUNT }, read),
      this.listingRandom !== null && this.readLongListings(this.listingRandom, () => isWriting),
    ]);
  }

  private async readLongListings(random: Prng, isWriting: () => boolean): Promise<void> {
    for (let count = 0; count < LONG_LISTING_COUNT_MAX && isWriting(); count++)
      await this.read((own) => this.calls.drawLongListing(random, own));
  }

  /** Reads and updates one item back to back, so that client processes cache it and threads read it during writes. */
  private async contend(): Promise<void> {
    const { deployment, random } = this.options;
    const key = this.calls.drawKey();
    const repeat = async (count: number, act: () => Promise<unknown>): Promise<void> => {
      for (let done = 0; done < count; done++) await this.pause(0.2).then(act);
    };
    const update = () => repeat(CONTENDED_COUNT, () => this.write({ kind: 'update', key }));
    const read = () => repeat(3 * CONTENDED_COUNT, () => this.read(getOf(key)));
    if (random.chance(CONTENDED_CRASH_RATE))
      deployment.interruptAfter(2 + random.int(WRITE_COUNT_MAX));
    await Promise.all([update(), update(), read(), read(), read()]);
  }

  private async pause(rate: number): Promise<void> {
    const { random, time } = this.options;
    if (random.chance(rate)) await time.sleep(random.int(1 + random.int(PAUSE_MS_MAX)));
  }

  // ---------------------------------------------------------------------------------- Single calls

  private async read(
    given: RangeQuery | ((own: BulkProcess) => RangeQuery),
  ): Promise<ReadStep | undefined> {
    const own = await this.options.deployment.enter();
    const query = typeof given === 'function' ? given(own) : given;
    const start = this.now();
    const { result } = await this.outcomeOf(
      own,
      query.description,
      start,
      runQuery(query, this.map(own)),
    );
    if (result !== undefined) this.record('read', 'read', start, [result]);
    return result;
  }

  private async write(given?: SetStep | { kind: 'delete' | 'update'; key: string }): Promise<void> {
    const { calls, options } = this;
    const own = await options.deployment.enter();
    const kind = given?.kind ?? options.random.pick(['set', 'set', 'delete', 'transact', 'update']);
    const key = given?.key ?? calls.drawKey();
    const map = this.map(own);
    const start = this.now();
    let steps: Step[] = [];
    const run = async (): Promise<void> => {
      if (kind === 'set') {
        const step = given?.kind === 'set' ? given : calls.drawSet(key);
        steps = [step];
        await map.set(itemKeyOf(map, step.key), ...storedValueOf(step));
      } else if (kind === 'delete') {
        steps = [{ kind: 'delete', keys: [key] }];
        steps = deletionOf([key], Number(await map.delete(itemKeyOf(map, key))));
      } else if (kind === 'update') {
        // The callback can run again, and then writes another value.
        await map.update(itemKeyOf(map, key), (old) => {
          const step = calls.drawSet(key);
          steps = [readStepOf(getManyOf([key]), old ? [[key, old.id]] : []), step];
          return withExpiry(...storedValueOf(step));
        });
      } else {
        const keys = calls.drawKeys(4);
        const sets = keys.map((one) => (options.random.chance(0.25) ? null : calls.drawSet(one)));
        const items = keys.map((one) => [map, itemKeyOf(map, one)] as const);
        await transact(own.items, items, (values) => {
          const found = keys.flatMap((one, at) =>
            values[at] ? [[one, values[at].id] as const] : [],
          );
          const writes = sets.map((set, at): Step => set ?? { kind: 'delete', keys: [keys[at]!] });
          steps = [readStepOf(getManyOf(keys), found), ...writes];
          return sets.map((set) => (set === null ? undefined : withExpiry(...storedValueOf(set))));
        });
      }
    };
    const { status } = await this.outcomeOf(own, kind, start, run());
    if (status !== 'failed')
      this.record(kind, status === 'completed' ? 'committed' : status, start, steps);
  }

  // -------------------------------------------------------------------- Snapshots and transactions

  /** Lets an item expire during the commit of a transaction that renews it, or during a snapshot. */
  private async crossExpiry(isSnapshot: boolean): Promise<void> {
    const { calls } = this;
    const { random, time } = this.options;
    const lease = calls.drawSet(random.pick(KEYS), LEASE_MS);
    const { key } = lease;
    const untilExpiry = (offsetMs: number) =>
      time.sleep(Math.max(0, lease.value.expiresMs + offsetMs - time.wallMs));
    if (isSnapshot) {
      return await this.snapshot(async (map, steps, own) => {
        await this.write(lease);
        await untilExpiry(LEASE_MS);
        let next = calls.drawSet(key);
        while ((next.value.id - lease.value.id) % COLOR_COUNT === 0) next = calls.drawSet(key);
        await this.write(next);
        await own.enter();
        for (let count = 3; count > 0; count--) steps.push(await runQuery(calls.drawCount(), map));
      });
    }
    await this.write(lease);
    await this.transaction(async (map, steps) => {
      steps.push(await runQuery(getManyOf([key]), map));
      await untilExpiry(-1);
      const renewal = calls.drawSet(key, NO_EXPIRY);
      await map.set(itemKeyOf(map, key), ...storedValueOf(renewal));
      steps.push(renewal);
    });
  }

  private async readRepeatedly(map: SnapshotMap<RangeValue>, steps: Step[]): Promise<void> {
    for (let count = 2 + this.options.random.int(3); count > 0; count--) {
      await this.pause(0.7);
      await this.readInView(map, steps);
    }
  }

  private async snapshot(read: SnapshotReads = this.readRepeatedly): Promise<void> {
    const own = await this.options.deployment.enter();
    const map = this.map(own);
    const start = this.now();
    const steps: Step[] = [];
    const call = runSnapshot(own.environment, (view) => read.call(this, view.map(map), steps, own));
    await this.outcomeOf(own, 'snapshot', start, call);
    this.record('snapshot', 'read', start, steps);
  }

  /** Returns true if the transaction has succeeded. */
  private async transaction(attempt = this.attempt): Promise<boolean> {
    const { options } = this;
    const own = await this.options.deployment.enter();
    const map = this.map(own);
    const start = this.now();
    let attemptCount = 0;
    const { staging } = this;
    let last: { readonly steps: readonly Step[]; readonly thrown?: unknown } = { steps: [] };
    /** The last attempt if its callback has returned, and the time at which it did. */
    let returned = null as { readonly steps: readonly Step[]; readonly wallMs: number } | null;
    const call = runTransaction(own.environment, async (tx) => {
      attemptCount++;
      const wasHeld = attemptCount > 2;
      returned = null;
      const steps: Step[] = [];
      const { status, error } = await own.endOf(attempt.call(this, tx.map(map), steps));
      this.record(
        'attempt',
        'read',
        start,
        steps,
        staging.prefixesBetween(start.tick, this.history.tick()),
      );
      last = { steps, thrown: error };
      this.watches.onAttempt(steps);
      if (status !== 'completed') throw error ?? abortError();
      returned = { steps, wallMs: wasHeld ? start.wallMs : options.time.wallMs };
    });
    const { status, error } = await this.outcomeOf(own, 'transaction', start, call);
    if (
      (status === 'completed' && last.steps.every(({ kind }) => kind === 'read')) ||
      (error?.code === 'RINGLET_ABORTED' && error === last.thrown)
    )
      this.record('last attempt', 'read', start, last.steps);
    if (status !== 'failed' && returned?.steps.some(({ kind }) => kind !== 'read')) {
      // The items that the transaction has read must still be live when its callback returns. A later
      // attempt holds their expiry instead, so the checker must be able to place it before every read of that.
      const from = { ...start, wallMs: returned.wallMs };
      this.record(
        'transaction',
        status === 'completed' ? 'committed' : status,
        from,
        returned.steps,
      );
      options.sometimes('isolation: a retried transaction commits', attemptCount > 1 && !error);
      options.sometimes(
        'isolation: the commit of a transaction is in doubt',
        status === 'in doubt',
      );
    }
    return status === 'completed';
  }

  private async attempt(map: TransactionMap<RangeValue>, steps: Step[]): Promise<void> {
    const { random } = this.options;
    for (let count = 1 + random.int(2); count > 0; count--) {
      const foundCount = await this.readInView(map, steps);
      await this.pause(0.4);
      steps.push(...(await this.calls.write(map, foundCount)));
    }
    if (random.chance(0.25)) await this.readInView(map, steps);
    await this.pause(0.3);
    if (random.chance(ABORT_RATE)) throw abortError();
  }

  /** Returns the number of items that the read has found. */
  private async readInView(map: SnapshotMap<RangeValue>, steps: Step[]): Promise<number> {
    const step = await runQuery(this.calls.drawQuery(true), map);
    steps.push(step);
    return typeof step.result === 'number' ? step.result : step.result.length;
  }

  // ------------------------------------------------------------------------- ------------ Recording

  private map(own: BulkProcess): ClusterMap<RangeValue> {
    const indexes = this.calls.hasIndex ? { byColor: 'color' } : undefined;
    return own.map<RangeValue>({ indexes, keyType: this.options.keyType });
  }

  private now(): Moment {
    return { tick: this.history.tick(), wallMs: this.options.time.wallMs };
  }

  private async outcomeOf<Result>(
    own: BulkProcess,
    name: string,
    start: Moment,
    call: Promise<Result>,
  ): Promise<Outcome<Result>> {
    const outcome = await own.outcomeOf(call);
    const reason = outcome.error === undefined ? '' : `: ${problemOf(outcome.error)}`;
    const times = `${start.tick} to ${this.history.tick()}`;
    this.options.log(`isolation: ${times}: ${name} in ${own.name} (${outcome.status})${reason}`);
    return outcome;
  }

  private record(
    name: string,
    effect: Operation['effect'],
    start: Moment,
    steps: readonly Step[],
    staged?: readonly StagedWrites[],
  ): void {
    if (steps.length === 0) return;
    const end = this.now();
    const operation: Operation = {
      name,
      effect,
      staged,
      // The callback of a crashed process may still add steps.
      steps: [...steps],
      began: start.tick,
      ended: end.tick,
      fromMs: Math.floor(start.wallMs),
      untilMs: end.wallMs,
      collectedMs: this.options.deployment.collectedExpiryMs,
    };
    this.history.operations.push(operation);
    if (effect === 'in doubt')
      this.options.deployment.afterExit(() => {
        operation.abandoned = this.history.tick();
      });
  }
}

function abortError(): RingletError {
  return new RingletError('RINGLET_ABORTED', 'The workload aborted the transaction', {
    definite: true,
  });
}
