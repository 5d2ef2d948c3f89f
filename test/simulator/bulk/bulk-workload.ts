/**
 * The workload of a bulk run. In each round, one `updateMany` or `drop` call runs while several
 * sessions read and write the same items. The call may be interrupted by its signal, by its callback,
 * by a crash of the process or by the injected faults, and the next round then continues it.
 *
 * The workload records all calls in a {@link RegisterHistory}, which checks these guarantees (I29):
 *
 * 1. Each item changes atomically, no concurrent write is lost, and a deleted item does not return.
 * 2. A completed `updateMany` has visited every item that existed throughout, even if it was resumed
 *    from a cursor.
 * 3. No earlier item remains after a completed `drop`.
 * 4. An index query finds every item that matches it throughout.
 *
 * The workload itself checks that items keep their expiry, that a resumed call does not return to a
 * finished item, that a completed `drop` leaves no index and no index entry, and that an index count
 * between the rounds equals the number of items.
 */

import { problemOf } from '../../../lib/core/errors.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import { withExpiry } from '../../../lib/maps/api/options/expiry.ts';
import type { UpdateManyItem } from '../../../lib/maps/api/options/options.ts';
import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { transact } from '../../../lib/maps/api/transactions/transact.ts';
import {
  ABSENT,
  type Effect,
  RegisterHistory,
  type RegisterOperation,
} from '../checkers/register-history.ts';
import type { BulkProcess, Outcome } from './bulk-process.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

interface Value {
  readonly id: number;
  /** The indexed field. */
  readonly color: number;
}

interface Call<Result> extends Outcome<Result> {
  readonly began: number;
  readonly ended: number;
  /** Returns true if a sequencer has exited since the call began. */
  readonly hasExited: () => boolean;
}

/** The `updateMany` calls that together make one pass over the map. */
interface Migration {
  readonly began: number;
  cursor: string | null;
  /** For each item, its part of the last call that passed it to the callback. */
  readonly visits: Map<string, RegisterOperation>;
  /** The items that are known to be finished. */
  readonly finished: Set<string>;
}

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
const COLOR_COUNT = 2;
const SESSION_COUNT = 2;
const OPERATIONS_PER_SESSION = 3;
/** An item with a TTL of at most this length can expire during the run. */
const SHORT_TTL_MS = 300;
/** No simulated clock is far enough ahead to reach this TTL. */
const LONG_TTL_MS = 100 * 86_400_000;
/** The fraction of rounds that start a `drop`, and the fraction in which no session writes during it. */
const DROP_RATE = 0.3;
const QUIET_DROP_RATE = 0.5;
/** A call is interrupted after a random number of acknowledged writes, up to this limit. */
const WRITE_COUNT_MAX = 14;

const CALLBACK_ERROR = new Error('the callback stops the call');
const anything = (): boolean => true;

export class BulkWorkload implements Workload {
  private readonly options: WorkloadOptions;
  /** The expiry time of each value, indexed by its ID. */
  private readonly expiries: (number | null)[] = [null];
  private readonly history = new RegisterHistory((id) => this.isShortLived(id));
  private migration: Migration | null = null;
  private isDropping = false;
  private isFilled = false;

  constructor(options: WorkloadOptions) {
    this.options = options;
  }

  /** Runs one bulk call concurrently with other operations, and may interrupt it. */
  async playRound(): Promise<void> {
    const { deployment, random } = this.options;
    if (!this.isFilled && !this.isDropping) await this.fill();
    if (!this.isDropping && random.chance(DROP_RATE)) {
      this.isDropping = true;
      this.migration = null;
    }
    const aborter = new AbortController();
    const way = random.pick(['none', 'none', 'none', 'abort', 'throw', 'crash'] as const);
    const caller = await deployment.enter();
    if (way === 'abort' || way === 'crash') {
      const abort = () => void caller.enter().then(() => aborter.abort());
      deployment.interruptAfter(
        1 + random.int(WRITE_COUNT_MAX),
        way === 'abort' ? abort : undefined,
      );
    }
    const sessionCount = this.isDropping && random.chance(QUIET_DROP_RATE) ? 0 : SESSION_COUNT;
    const sessions = Array.from({ length: sessionCount }, () => this.playSession());
    // A query declares the index again, so none runs during a drop.
    if (this.isDropping) await Promise.all([this.drop(aborter.signal, caller), ...sessions]);
    else {
      const failingKey = way === 'throw' ? random.pick(KEYS) : null;
      const updating = this.updateMany(aborter.signal, failingKey, caller);
      await Promise.all([updating, this.query(), ...sessions]);
    }
    deployment.cancelInterruption();
    // A read resolves the writes that are in doubt, so some rounds leave them to the next call.
    if (!random.chance(0.7)) return;
    await this.readAll();
    if (this.isFilled && !this.isDropping) await this.count();
  }

  finalSteps(): readonly (() => Promise<boolean>)[] {
    const { signal } = new AbortController();
    return [
      async () => this.migration === null || this.updateMany(signal, null),
      () => this.readAll(),
      () => this.count(),
      () => this.query(),
      () => this.drop(signal),
      () => this.readAll(),
      () => this.set(KEYS[0]!),
      () => this.query(),
    ];
  }

  check(): void {
    const found = this.history.check();
    if (found !== null) this.options.report(found.problem, found.timeline);
  }

  // ------------------------------------------------------------------------------------ Bulk calls

  /** Starts or resumes a migration. The callback throws an error when it reaches `failingKey`. */
  private async updateMany(
    signal: AbortSignal,
    failingKey: string | null,
    caller?: BulkProcess,
  ): Promise<boolean> {
    const { random, report, sometimes } = this.options;
    this.migration ??= {
      began: this.history.tick(),
      cursor: null,
      visits: new Map(),
      finished: new Set(),
    };
    const { migration } = this;
    const { cursor } = migration;
    const beganMs = this.options.time.wallMs;
    const decisions = new Map<string, Decision[]>();
    const change = ({ id }: Value, item: UpdateManyItem) => {
      const key = item.key as string;
      if (migration.finished.has(key)) report(`a resumed updateMany returned to ${key}`);
      this.checkExpiry(key, id, item.expiresMs, beganMs);
      const own = decisions.get(key) ?? [];
      decisions.set(key, own);
      if (key === failingKey) throw CALLBACK_ERROR;
      sometimes('bulk: updateMany retries an item after a concurrent write', own.length > 0);
      const kind = random.pick(['skip', 'delete', 'expire', 'keep', 'keep', 'keep', 'keep']);
      if (kind === 'skip' || kind === 'delete') {
        own.push({ found: id, writes: kind === 'skip' ? undefined : ABSENT });
        return kind === 'skip' ? undefined : item.delete();
      }
      const expiresMs = kind === 'keep' ? this.expiries[id]! : this.drawExpiry();
      const value = this.newValue(expiresMs);
      own.push({ found: id, writes: value.id });
      return kind === 'keep' ? value : withExpiry(value, { expiresMs });
    };
    let hasEnded = false;
    const onProgress = (progress: { readonly cursor: string | null }) => {
      // A crashed process can still run the callbacks for the items in its memory, but saves no checkpoint.
      if (!hasEnded) migration.cursor = progress.cursor ?? migration.cursor;
    };
    const call = await this.call(
      'updateMany',
      (map) =>
        map.updateMany((value, item) => change(value, item) ?? undefined, {
          cursor,
          signal,
          onProgress,
        }),
      caller,
    );
    hasEnded = true;
    const isCompleted = call.status === 'completed';
    sometimes('bulk: updateMany completes', isCompleted);
    sometimes('bulk: updateMany completes from a cursor', isCompleted && cursor !== null);
    sometimes('bulk: updateMany is interrupted by a crash', !isCompleted && !call.error);
    sometimes('bulk: updateMany is interrupted by an error', call.error !== undefined);
    this.recordVisits(migration, call, decisions);
    const progress = call.error?.progress;
    if (progress !== undefined) {
      migration.cursor = progress.cursor;
      const keys = [...decisions.keys()].filter((key) => key !== failingKey);
      if (progress.updated + progress.deleted + progress.skipped === keys.length)
        for (const key of keys) migration.finished.add(key);
    }
    if (isCompleted) this.migration = null;
    return isCompleted;
  }

  /** Records one call of a migration. If it completed, every item must have been visited. */
  private recordVisits(
    { began, visits }: Migration,
    call: Call<unknown>,
    decisions: ReadonlyMap<string, readonly Decision[]>,
  ): void {
    for (const [key, all] of decisions) {
      const own = all.filter(({ writes }) => call.status !== 'failed' || writes === undefined);
      const description = `updateMany ${describeDecisions(all)} (${call.status})`;
      const visit = {
        ...call,
        description,
        isCertain: false,
        isScan: true,
        effects: own.map(effectOf),
      };
      this.history.add(key, visit);
      visits.set(key, visit);
    }
    if (call.status !== 'completed') return;
    const { ended } = call;
    for (const key of KEYS) {
      const visit = visits.get(key);
      const missing = effectOf({ found: ABSENT });
      if (visit === undefined) {
        const description = 'updateMany completed without visiting the item';
        const effects = [missing];
        this.history.add(key, {
          description,
          began,
          ended,
          isCertain: true,
          isScan: true,
          effects,
        });
        continue;
      }
      // The scan of a later call can miss an item because of an earlier call's in-doubt delete.
      const mayBeHidden = visit.effects.some(
        ({ writes }) => writes !== undefined && (writes === ABSENT || this.isShortLived(writes)),
      );
      if (mayBeHidden && !decisions.has(key)) continue;
      visit.effects.push(missing);
      visit.isCertain = true;
      visit.ended = ended;
    }
  }

  private async drop(signal: AbortSignal, caller?: BulkProcess): Promise<boolean> {
    const { deployment, report, sometimes } = this.options;
    const call = await this.call('drop', (map) => map.drop({ signal }), caller);
    const isCompleted = call.status === 'completed';
    sometimes('bulk: drop completes', isCompleted);
    sometimes('bulk: drop is interrupted by a crash', !isCompleted && !call.error);
    sometimes('bulk: drop is interrupted by an error', call.error !== undefined);
    for (const key of KEYS)
      this.record(key, call, 'drop', [{ finds: anything, writes: ABSENT }], true);
    if (!isCompleted) return false;
    this.isDropping = false;
    this.isFilled = false;
    // A crash can have followed the drop, and the next process may find an in-doubt declaration.
    if (call.hasExited()) return true;
    const { result: names = [] } = await this.call('indexNames', (map) => map.indexNames());
    if (names.length > 0 && !call.hasExited())
      report(`the index ${names[0]} remains after a completed drop`);
    const { result: entries } = await this.call('index scan', (_, own) => own.indexEntries());
    sometimes('bulk: index entries are checked after a drop', entries !== undefined);
    const left = entries?.find((key) => !deployment.unacknowledged.get(key));
    if (left !== undefined)
      report(`the index entry ${describeKey(left)} remains after a completed drop`);
    return true;
  }

  // ------------------------------------------------------------------------------ Other operations

  private async fill(): Promise<void> {
    const results = await Promise.all(KEYS.map((key) => this.set(key)));
    this.isFilled = results.includes(true);
  }

  private async playSession(): Promise<void> {
    const { random, time } = this.options;
    for (let count = 0; count < OPERATIONS_PER_SESSION; count++) {
      if (random.chance(0.3)) await time.sleep(random.int(10));
      const [key, other] = random.shuffle(KEYS) as [string, string];
      const kind = random.pick(['read', 'delete', 'transaction', 'set', 'set', 'update', 'update']);
      if (kind === 'read') await this.read(key);
      else if (kind === 'set') await this.set(key);
      else if (kind === 'delete') await this.delete(key);
      else await this.update(kind === 'update' ? [key] : [key, other]);
    }
  }

  private async set(key: string): Promise<boolean> {
    const expiresMs = this.drawExpiry();
    const value = this.newValue(expiresMs);
    // The sequencer does not cache the writes of `setMany`, so its cache cannot correct a stale scan.
    const isCached = this.options.random.chance(0.3);
    const call = await this.call<unknown>(`set ${key}`, (map) =>
      isCached ? map.set(key, value, { expiresMs }) : map.setMany([[key, value]], { expiresMs }),
    );
    this.record(key, call, `set v${value.id}`, [{ finds: anything, writes: value.id }]);
    return call.status === 'completed';
  }

  private async delete(key: string): Promise<void> {
    const call = await this.call(`delete ${key}`, (map) => map.delete(key));
    this.record(key, call, 'delete', [{ finds: anything, writes: ABSENT }]);
  }

  /** Atomically replaces the values of one or more items. */
  private async update(keys: readonly string[]): Promise<void> {
    const decisions = keys.map((): Decision[] => []);
    const change = (values: readonly (Value | undefined)[]) =>
      values.map((found, index) => {
        const value = this.newValue(found === undefined ? null : this.expiries[found.id]!);
        decisions[index]!.push({ found: found?.id ?? ABSENT, writes: value.id });
        return value;
      });
    const call = await this.call(`update ${keys.join(', ')}`, (map, own) =>
      transact(
        own.items,
        keys.map((key) => [map, key] as const),
        change,
      ),
    );
    for (const [index, own] of decisions.entries())
      this.record(keys[index]!, call, `update ${describeDecisions(own)}`, own.map(effectOf));
  }

  private async readAll(): Promise<boolean> {
    return !(await Promise.all(KEYS.map((key) => this.read(key)))).includes(false);
  }

  private async read(key: string): Promise<boolean> {
    const beganMs = this.options.time.wallMs;
    const call = await this.call(`read ${key}`, (map) => map.entry(key));
    if (call.result === undefined) return false;
    const found = call.result.value?.id ?? ABSENT;
    if (found !== ABSENT) this.checkExpiry(key, found, call.result.expiresMs ?? null, beganMs);
    this.record(key, call, `read ${nameOf(found)}`, [effectOf({ found })]);
    return true;
  }

  /** Queries two indexes. The second one is often declared during the backfill of the first. */
  private async query(): Promise<boolean> {
    const { random, time } = this.options;
    const second = time
      .sleep(random.float() * random.pick([1, 5, 20]))
      .then(() => this.queryIndex('alsoByColor'));
    return !(await Promise.all([this.queryIndex('byColor'), second])).includes(false);
  }

  /** Declares an index unless it exists, and queries it for each color. */
  private async queryIndex(index: string): Promise<boolean> {
    const { requestTimeoutMs: timeoutMs } = this.options;
    for (let color = 0; color < COLOR_COUNT; color++) {
      const call = await this.call(`query ${index} ${color}`, async (_, own) => {
        const map = own.map<Value>({ indexes: { [index]: 'color' } });
        const ids = new Map<unknown, number>();
        for await (const [key, { id }] of map.entries({
          index,
          equals: color,
          timeoutMs,
        }))
          ids.set(key, id);
        return ids;
      });
      if (call.result === undefined) return false;
      for (const key of KEYS) {
        const found = call.result.get(key);
        const finds = (id: number) =>
          found === undefined ? id === ABSENT || id % COLOR_COUNT !== color : id === found;
        this.record(
          key,
          call,
          `query of color ${color} finds ${nameOf(found ?? ABSENT)}`,
          [{ finds }],
          true,
        );
      }
    }
    return true;
  }

  /** Compares an index count with the items. No write may run, but items may expire. */
  private async count(): Promise<boolean> {
    const { report, requestTimeoutMs: timeoutMs } = this.options;
    const { status } = await this.call('count', async (_, own) => {
      const map = own.map<Value>({ indexes: { byColor: 'color' } });
      const before = (await map.getMany(KEYS)).filter((value) => value !== undefined);
      const count = await map.count({ index: 'byColor', timeoutMs });
      // Nodes whose clocks are ahead can collect the entry of a short-lived item early.
      const min = before.filter(({ id }) => !this.isShortLived(id)).length;
      if (count < min || count > before.length)
        report(
          `an index count returned ${count}, but the map has ${min} to ${before.length} items`,
        );
    });
    return status === 'completed';
  }

  // --------------------------------------------------------------------- --------- Calls and values

  /** Makes a call, and waits until it ends or its process crashes. */
  private async call<Result>(
    name: string,
    start: (map: ClusterMap<Value>, own: BulkProcess) => Promise<Result>,
    caller?: BulkProcess,
  ): Promise<Call<Result>> {
    const { history } = this;
    const { deployment } = this.options;
    const own = caller ?? (await deployment.enter());
    const began = history.tick();
    let hasExited = false;
    deployment.afterExit(() => {
      hasExited = true;
    });
    const outcome = await own.outcomeOf(start(own.map(), own));
    const { error } = outcome;
    if (error?.code === 'RINGLET_CALLBACK_FAILED' && error.cause !== CALLBACK_ERROR) throw error;
    const ended = history.tick();
    const reason = outcome.error === undefined ? '' : `: ${problemOf(outcome.error)}`;
    this.options.log(
      `bulk: ${began} to ${ended}: ${name} in ${own.name} (${outcome.status})${reason}`,
    );
    return { ...outcome, began, ended, hasExited: () => hasExited };
  }

  private record(
    key: string,
    { began, ended, status }: Call<unknown>,
    name: string,
    effects: Effect[],
    isScan = false,
  ): void {
    if (status === 'failed') return;
    const description = `${name} (${status})`;
    const isCertain = status === 'completed';
    this.history.add(key, { description, began, ended, isCertain, isScan, effects });
  }

  private newValue(expiresMs: number | null): Value {
    const id = this.expiries.push(expiresMs) - 1;
    return { id, color: id % COLOR_COUNT };
  }

  private drawExpiry(): number | null {
    const { random, time } = this.options;
    if (random.chance(0.5)) return null;
    return Math.ceil(time.wallMs) + (random.chance(0.2) ? random.int(SHORT_TTL_MS) : LONG_TTL_MS);
  }

  private isShortLived(id: number): boolean {
    return (
      (this.expiries[id] ?? Number.POSITIVE_INFINITY) < this.options.time.wallMs + LONG_TTL_MS / 2
    );
  }

  /** Checks the expiry of a value that was found by a call that began at `beganMs`. */
  private checkExpiry(key: string, id: number, expiresMs: number | null, beganMs: number): void {
    const { report } = this.options;
    if (expiresMs !== this.expiries[id])
      report(`v${id} of ${key} has the expiry ${expiresMs} instead of ${this.expiries[id]}`);
    if (expiresMs !== null && expiresMs <= beganMs) report(`v${id} of ${key} has expired`);
  }
}

/** The value that a callback or a read found, and the value that was to replace it, if any. */
interface Decision {
  readonly found: number;
  readonly writes?: number | undefined;
}

function effectOf({ found, writes }: Decision): Effect {
  return { finds: (id) => id === found, replaces: found, ...(writes !== undefined && { writes }) };
}

function describeDecisions(decisions: readonly Decision[]): string {
  const describe = ({ found, writes }: Decision) =>
    writes === undefined
      ? `skips ${nameOf(found)}`
      : `replaces ${nameOf(found)} with ${nameOf(writes)}`;
  return decisions.map(describe).join(', or ') || 'decides nothing';
}

function nameOf(id: number): string {
  return id === ABSENT ? 'nothing' : `v${id}`;
}
