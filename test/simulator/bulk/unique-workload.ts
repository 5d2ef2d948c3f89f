/**
 * The workload that checks unique indexes (I35). Concurrent sessions compete for a few values through all
 * kinds of writes, and most of their map objects do not declare the index. It is declared at the start, or
 * later on items that may have duplicates. Items expire, the process's clock is set back, and the process
 * can crash with calls in flight. A {@link UniqueHistory} checks the results.
 *
 * In half of the runs, the index is folded and partial. The values are then spelled in several ways, and some
 * items are outside the index.
 */

import { json } from '../../../lib/core/base/json.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { isRingletError, problemOf } from '../../../lib/core/errors.ts';
import { ensureIndexes } from '../../../lib/maps/api/internal.ts';
import { withExpiry } from '../../../lib/maps/api/options/expiry.ts';
import { type ClusterMap, partsOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { runTransaction } from '../../../lib/maps/api/transactions/run-transaction.ts';
import { transact } from '../../../lib/maps/api/transactions/transact.ts';
import {
  checkIndexes,
  type IndexOptions,
} from '../../../lib/maps/contract/format/index-options.ts';
import { UniqueHistory, type UniqueState, type UniqueWrite } from '../checkers/unique-history.ts';
import type { BulkProcess, Outcome } from './bulk-process.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

type Field = number | readonly number[] | null | undefined;

interface UniqueValue {
  readonly id: number;
  readonly name?: Field;
  /** The same values as strings. */
  readonly handle?: string | readonly string[] | null;
  readonly isArchived?: true | null;
}

/** Records a write of the current call, and returns its value. */
type Draft = (key: string, name: Field, ttlMs?: number) => UniqueValue;

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
/** These items are written before a late declaration, and keep their values until they are corrected. */
const OLD_KEYS = ['x', 'y', 'z'];
const ALL_KEYS = [...KEYS, ...OLD_KEYS];
const OLD_VALUE_COUNT = 3;
const VALUE_COUNT = 7;
const WRITER_COUNT = 4;
const WRITES_PER_SESSION = 3;
const READS_PER_SESSION = 3;
const KINDS = [
  'set',
  'set',
  'expiring',
  'touch',
  'delete',
  'setMany',
  'swap',
  'pair',
  'queue',
  'callback',
];
const TTL_MS_MAX = 150;
/** The fraction of runs that declare the index only during one of the first rounds. */
const LATE_RATE = 0.4;
/** The fraction of rounds in which the process crashes, after up to this many acknowledged writes. */
const CRASH_RATE = 0.25;
const WRITE_COUNT_MAX = 24;
/** The clock of the process is behind by this much in some rounds, and for the last read. */
const SET_BACK_MS = 20_000;
const SET_BACK_RATE = 0.25;
const PAUSE_MS_MAX = 20;
const PLAIN_INDEXES: IndexOptions = { byName: { fields: 'name', unique: true } };
const PARTIAL_INDEXES: IndexOptions = {
  byName: { fields: { path: 'handle', fold: 'case' }, unique: true, where: { isArchived: null } },
};
/** These strings are equal in a folded index. */
const SPELLINGS = ['\u00e9\u00df', '\u00c9SS', 'e\u0301ss'];
/** One in this many writes leaves its item outside a partial index. */
const ARCHIVED_PERIOD = 7;

export class UniqueWorkload implements Workload {
  private readonly options: WorkloadOptions;
  private readonly history = new UniqueHistory();
  private readonly indexes: IndexOptions;
  private roundsUntilDeclaration: number;

  constructor(options: WorkloadOptions) {
    const { random } = options;
    this.options = options;
    this.roundsUntilDeclaration = random.chance(LATE_RATE) ? 1 + random.int(2) : 0;
    this.indexes = random.chance(0.5) ? PARTIAL_INDEXES : PLAIN_INDEXES;
  }

  async playRound(): Promise<void> {
    const { deployment, random } = this.options;
    if (random.chance(CRASH_RATE)) deployment.interruptAfter(1 + random.int(WRITE_COUNT_MAX));
    deployment.setClockBack(random.chance(SET_BACK_RATE) ? SET_BACK_MS : 0);
    const isDue = this.roundsUntilDeclaration-- <= 0 && !this.isDeclared;
    if (this.history.writes.length === 0) await (isDue ? this.declare() : this.writeOldItems());
    await Promise.all([isDue && this.pause().then(() => this.declare()), this.playSessions()]);
    deployment.cancelInterruption();
  }

  finalSteps(): readonly (() => Promise<boolean>)[] {
    const play = () => this.playSessions().then(() => true);
    const readWith = (setBackMs: number) => async () => {
      this.options.deployment.setClockBack(setBackMs);
      return (await this.read()) !== null;
    };
    const correct = () => this.correctDuplicates();
    return [() => this.declare(), readWith(0), play, correct, play, readWith(SET_BACK_MS)];
  }

  check(): void {
    const problem = this.history.check();
    if (problem === null) return;
    const timeline = this.history.writes.map(
      ({ id, key, values, began, ended, status }) =>
        `${began} to ${ended}: v${id} gives ${key} the values [${values}] (${status})`,
    );
    this.options.report(problem, [`declared at ${this.history.declared}`, ...timeline]);
  }

  private get isDeclared(): boolean {
    return Number.isFinite(this.history.declared);
  }

  private async playSessions(): Promise<void> {
    const play = async (count: number, act: () => Promise<unknown>) => {
      for (let done = 0; done < count; done++) {
        await this.pause();
        await act();
      }
    };
    await Promise.all([
      ...Array.from({ length: WRITER_COUNT }, () => play(WRITES_PER_SESSION, () => this.write())),
      play(READS_PER_SESSION, () => this.read()),
    ]);
    if (this.isDeclared && this.options.random.chance(0.4)) await this.query();
  }

  private async pause(): Promise<void> {
    const { random, time } = this.options;
    if (random.chance(0.5)) await time.sleep(random.int(1 + random.int(PAUSE_MS_MAX)));
  }

  // ---------------------------------------------------------------------------------------- Writes

  private write(): Promise<unknown> {
    const { random } = this.options;
    const kind = random.pick(KINDS);
    const [key, other] = random.shuffle(KEYS) as [string, string];
    if (kind === 'queue') return this.writeQueue(key, other);
    const [name, otherName] = [this.drawField(), this.drawField()];
    const isDeclaring = this.isDeclared && random.chance(0.05);
    return this.call(kind, (draft, own) => {
      const map = this.map(own, isDeclaring);
      const pair = [[map, key] as const, [map, other] as const];
      switch (kind) {
        case 'set':
          return map.set(key, draft(key, name));
        case 'expiring': {
          const ttlMs = 1 + random.int(TTL_MS_MAX);
          return map.update(key, () => withExpiry(draft(key, name, ttlMs), { ttlMs }));
        }
        case 'touch':
          return map.update(key, (old) => draft(key, old?.name), { keepExpiry: false });
        case 'delete':
          draft(key, undefined);
          return map.delete(key);
        case 'setMany':
          return map.setMany([[key, draft(key, name)]]);
        case 'callback':
          return runTransaction(own.environment, async (tx) => {
            const taken = await tx.map(map).get(other);
            await tx.map(map).set(key, draft(key, taken?.name));
            await tx.map(map).set(other, draft(other, otherName));
          });
        default:
          return transact(
            own.items,
            pair,
            ([first, second]) => [
              draft(key, kind === 'swap' ? second?.name : name),
              draft(other, kind === 'swap' ? first?.name : otherName),
            ],
            { keepExpiry: false },
          );
      }
    });
  }

  /** Queues transactions on an item that may expire meanwhile, of which one wants that item's value. */
  private async writeQueue(key: string, other: string): Promise<unknown> {
    const { random, time } = this.options;
    const [name, ttlMs] = [random.int(VALUE_COUNT), 1 + random.int(PAUSE_MS_MAX)];
    await this.call('expiring', (draft, own) =>
      this.map(own).set(key, draft(key, name, ttlMs), { ttlMs }),
    );
    await time.sleep(ttlMs);
    const change = (target: string, field: Field) =>
      this.call('queued', (draft, own) =>
        transact(
          own.items,
          [key, other].map((one) => [this.map(own), one] as const),
          ([first, next]) =>
            target === key ? [draft(key, field), next] : [first, draft(other, field)],
          { keepExpiry: false },
        ),
      );
    return Promise.all([change(other, null), change(other, name), change(key, null)]);
  }

  private writeOldItems(): Promise<unknown> {
    const { random } = this.options;
    const write = (key: string) =>
      this.call('old', (draft, own) => {
        const ttlMs = random.chance(0.3) ? TTL_MS_MAX : undefined;
        return this.map(own).set(key, draft(key, random.int(OLD_VALUE_COUNT), ttlMs), { ttlMs });
      });
    return Promise.all(OLD_KEYS.map(write));
  }

  private drawField(): Field {
    const { random } = this.options;
    const draw = () => random.int(VALUE_COUNT);
    if (random.chance(0.15)) return random.pick([null, undefined]);
    return random.chance(0.15) ? [draw(), draw()] : draw();
  }

  private valueWith(id: number, name: Field): UniqueValue {
    if (name === undefined) return { id };
    if (this.indexes === PLAIN_INDEXES || name === null) return { id, name };
    const spell = (one: number, at = 0) => SPELLINGS[(id + at) % SPELLINGS.length]! + one;
    const handle = typeof name === 'number' ? spell(name) : name.map(spell);
    const phase = id % ARCHIVED_PERIOD;
    return { id, name, handle, ...(phase < 2 && { isArchived: phase === 0 || null }) };
  }

  /** Runs and records a write call. If its callback drafts an item again, the earlier draft has failed. */
  private async call(
    kind: string,
    start: (draft: Draft, own: BulkProcess) => Promise<unknown>,
  ): Promise<boolean> {
    const { history, options } = this;
    const { clock } = options.deployment;
    const own = await options.deployment.enter();
    const began = history.tick();
    const wallMs = Math.floor(clock.wallMs);
    const drafts = new Map<string, UniqueWrite>();
    const ttls = new Map<UniqueWrite, number>();
    const draft: Draft = (key, name, ttlMs) => {
      const id = history.writes.length + 1;
      const value = this.valueWith(id, name);
      const replaced = drafts.get(key);
      if (replaced !== undefined) replaced.status = 'failed';
      const ended = Number.POSITIVE_INFINITY;
      const mayLeaveNothing = kind === 'delete' || ttlMs !== undefined;
      const times = { began, ended, expiresMs: NO_EXPIRY };
      const write: UniqueWrite = {
        id,
        key,
        values: valuesOf(value),
        mayLeaveNothing,
        ...times,
        status: 'unfinished',
      };
      history.writes.push(write);
      drafts.set(key, write);
      if (ttlMs !== undefined) ttls.set(write, ttlMs);
      return value;
    };
    const { status, result, error } = await this.outcomeOf(own, kind, began, start(draft, own));
    const ended = history.tick();
    const writes = [...drafts.values()];
    if (status !== 'in doubt') for (const write of writes) Object.assign(write, { status, ended });
    if (kind === 'delete') writes[0]!.hasFoundNothing = result === false;
    if (status === 'completed')
      for (const [write, ttlMs] of ttls) write.expiresMs = Math.ceil(clock.wallMs + ttlMs);
    const isViolation = isRingletError(error, 'RINGLET_UNIQUE_VIOLATION');
    options.sometimes('unique: a write is rejected', isViolation);
    options.sometimes('unique: a write is in doubt', status === 'in doubt' && this.isDeclared);
    if (isViolation) {
      const conflictingKey = error.conflictingKey as string;
      history.rejections.push({ writes, conflictingKey, began, ended, wallMs });
      if (!error.definite) options.report(`a violation is not definite: ${error.message}`);
    }
    return status === 'completed';
  }

  // ------------------------------------------------------------------------- The index and its items

  /** Some declarations start no backfill, as if their process had exited. */
  private async declare(): Promise<boolean> {
    const { history, options } = this;
    const own = await options.deployment.enter();
    const { format, reads } = partsOf(this.map(own));
    const wanted = checkIndexes(this.indexes, json().name);
    const declaring: Promise<unknown> = options.random.chance(0.5)
      ? own.items.indexes.define(format.name, wanted, reads.store.settings)
      : ensureIndexes(this.map(own, true))!;
    const { status } = await this.outcomeOf(own, 'declaration', history.tick(), declaring);
    if (status === 'completed') history.declared = Math.min(history.declared, history.tick());
    return status === 'completed';
  }

  private async read(): Promise<UniqueState | null> {
    const own = await this.options.deployment.enter();
    const began = this.history.tick();
    const { result } = await this.outcomeOf(own, 'read', began, this.map(own).getMany(ALL_KEYS));
    if (result === undefined) return null;
    const state = new Map<string, Pick<UniqueWrite, 'id' | 'values'>>();
    for (const [at, value] of result.entries())
      if (value !== undefined) state.set(ALL_KEYS[at]!, { id: value.id, values: valuesOf(value) });
    this.history.reads.push({ began, state });
    return state;
  }

  /** Queries the index, which resumes its backfill or checks it again, and caches its entries. */
  private async query(): Promise<Outcome<unknown>> {
    const { history, options } = this;
    const own = await options.deployment.enter();
    const { isSettled } = options.deployment;
    const page = this.map(own).page({ index: 'byName', timeoutMs: options.requestTimeoutMs });
    const outcome = await this.outcomeOf(own, 'query', history.tick(), page);
    if (outcome.status === 'completed' && isSettled)
      history.verified = Math.min(history.verified, history.tick());
    const hasFailed = isRingletError(outcome.error, 'RINGLET_UNIQUE_VIOLATION');
    options.sometimes('unique: a backfill finds a duplicate', hasFailed);
    if (hasFailed && Number.isFinite(history.verified))
      options.report('the index has failed after a query had found it intact');
    return outcome;
  }

  /** Clears the item that a failed index names. Returns true once the index can be queried. */
  private async correctDuplicates(): Promise<boolean> {
    const { status, error } = await this.query();
    const key = error?.conflictingKey as string | undefined;
    if (key !== undefined)
      await this.call('correction', (draft, own) => this.map(own).set(key, draft(key, null)));
    return status === 'completed';
  }

  // ------------------------------------------------------------------------- ------------ Recording

  private map(own: BulkProcess, isDeclaring = false): ClusterMap<UniqueValue> {
    return own.map<UniqueValue>(isDeclaring ? { indexes: this.indexes } : {});
  }

  private async outcomeOf<Result>(
    own: BulkProcess,
    name: string,
    began: number,
    call: Promise<Result>,
  ): Promise<Outcome<Result>> {
    const outcome = await own.outcomeOf(call);
    const reason = outcome.error === undefined ? '' : `: ${problemOf(outcome.error)}`;
    this.options.log(
      `unique: ${began} to ${this.history.tick()}: ${name} in ${own.name} (${outcome.status})${reason}`,
    );
    return outcome;
  }
}

function valuesOf({ name, isArchived }: UniqueValue): number[] {
  return isArchived ? [] : [...new Set([name ?? []].flat())];
}
