/**
 * The workload that checks reads of several items, and with them the sequencer's caches (I33). Some
 * sessions write, delete and expire the items of an indexed map, while others repeat a few reads
 * (`range-queries.ts`). The process can crash with calls in flight.
 *
 * A {@link RangeHistory} checks the results. The workload itself checks their order and limits, and that
 * the cache agrees with the nodes once the writes have ended.
 */

import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { problemOf } from '../../../lib/core/errors.ts';
import { withExpiry } from '../../../lib/maps/api/options/expiry.ts';
import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { transact } from '../../../lib/maps/api/transactions/transact.ts';
import { RangeHistory, type WrittenValue } from '../checkers/range-history.ts';
import type { BulkProcess, Outcome } from './bulk-process.ts';
import { variedListOf, withAlternatives, withFilter } from './query-variants.ts';
import { itemKeyOf, KEYS } from './range-keys.ts';
import {
  COLOR_COUNT,
  countOf,
  drawSelection,
  getManyOf,
  getOf,
  listOf,
  type RangeQuery,
  type RangeValue,
} from './range-queries.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

const WRITER_COUNT = 2;
const WRITES_PER_SESSION = 5;
/** The number of writes to another map in each round, which make a tiny cache evict rows. */
const FILLER_COUNT = 5;
const FILLER_LENGTH_MAX = 400;
const READER_COUNT = 2;
const READS_PER_SESSION = 16;
/** The number of different reads. Each round replaces some of them. */
const QUERY_COUNT = 10;
const REPLACED_QUERY_COUNT = 3;
/** The fraction of rounds in which the process crashes, after up to this many acknowledged writes. */
const CRASH_RATE = 0.1;
const WRITE_COUNT_MAX = 14;
/** After a crash, the last sessions wait a little for the caches to become usable. */
const SETTLE_COUNT_MAX = 10;
const SETTLE_MS = 200;
/** Garbage collection allows for a minute of clock skew, so a delete with an earlier time is due at once. */
const SET_BACK_MS = 70_000;
const COLLECTION_MS = 5_000;
const SHORT_TTL_MS = 300;
/** No simulated clock is far enough ahead to reach this TTL. */
const LONG_TTL_MS = 100 * 86_400_000;
/** A tiny cache has no room for the longest values. */
const PADDING_LENGTHS = [0, 0, 0, 20, 100, 400];

export class RangeWorkload implements Workload {
  private readonly options: WorkloadOptions;
  private readonly history = new RangeHistory();
  private readonly queries: RangeQuery[] = [];
  /** The keys with a write in flight, which no other session may write. */
  private readonly busy = new Set<string>();
  private lastId = 0;

  constructor(options: WorkloadOptions) {
    this.options = options;
  }

  async playRound(): Promise<void> {
    const { deployment, random } = this.options;
    if (random.chance(CRASH_RATE)) deployment.interruptAfter(1 + random.int(WRITE_COUNT_MAX));
    await this.playSessions();
    deployment.cancelInterruption();
  }

  finalSteps(): readonly (() => Promise<boolean>)[] {
    // Some faults rule out the caches, so the sessions also run after they have been healed.
    const play = async () => {
      for (let count = 0; count < SETTLE_COUNT_MAX && !this.options.deployment.isSettled; count++)
        await this.options.time.sleep(SETTLE_MS);
      await this.playSessions();
      return true;
    };
    const isRead = (query: RangeQuery) => async () => (await this.read(query)) !== undefined;
    const replay = [() => this.leaveIntent(), isRead(listOf())];
    return [
      isRead(listOf()),
      play,
      isRead(getManyOf(KEYS)),
      () => this.compareWithNodes(),
      ...replay,
    ];
  }

  check(): void {
    const found = this.history.check();
    if (found !== null) this.options.report(found.problem, found.timeline);
  }

  private async playSessions(): Promise<void> {
    const { queries, options } = this;
    const { random, time } = options;
    queries.splice(0, REPLACED_QUERY_COUNT);
    while (queries.length < QUERY_COUNT) queries.push(this.drawQuery());
    const play = async (count: number, pauseRate: number, act: () => Promise<unknown>) => {
      for (let done = 0; done < count; done++) {
        if (random.chance(pauseRate)) await time.sleep(random.int(10));
        await act();
      }
    };
    const write = () => play(WRITES_PER_SESSION, 0.5, () => this.write());
    const read = () => play(READS_PER_SESSION, 0.25, () => this.read(random.pick(queries)));
    await Promise.all([
      play(FILLER_COUNT, 0.5, () => this.writeFiller()),
      ...Array.from({ length: WRITER_COUNT }, write),
      ...Array.from({ length: READER_COUNT }, read),
    ]);
  }

  // ---------------------------------------------------------------------------------------- Writes

  /** Crashes right after a delete, so that an intent with the item's old value outlives a round of garbage collection. */
  private async leaveIntent(): Promise<boolean> {
    const { deployment, random, time } = this.options;
    const keys = random.shuffle(KEYS).slice(0, 3);
    await this.write('transaction', keys);
    deployment.setClockBack(SET_BACK_MS);
    await this.write('delete', [keys[0]!]);
    deployment.crash(null);
    deployment.setClockBack(0);
    await time.sleep(COLLECTION_MS);
    return true;
  }

  /** @param givenKeys A transaction deletes none of these. By default, the kind and the keys are random. */
  private async write(givenKind?: string, givenKeys?: readonly string[]): Promise<void> {
    const { deployment, random } = this.options;
    const own = await deployment.enter();
    const kind =
      givenKind ?? random.pick(['set', 'set', 'setMany', 'delete', 'transaction', 'transaction']);
    const idle = random.shuffle(KEYS).filter((key) => !this.busy.has(key));
    const keys = givenKeys ?? idle.slice(0, kind === 'transaction' ? 1 + random.int(3) : 1);
    const isDeleted = () =>
      kind === 'delete' || (kind === 'transaction' && !givenKeys && random.chance(0.25));
    const values = keys.map(() => (isDeleted() ? null : this.drawValue()));
    const stored = values.map((value) => value && this.storedValueOf(value));
    const names = keys.map((key, at) => `${key}=${values[at] ? `v${values[at].id}` : 'nothing'}`);
    const description = `${kind} ${names.join(', ')}`;
    const map = this.map(own);
    const start = (): Promise<unknown> => {
      const key = itemKeyOf(map, keys[0]!);
      if (kind === 'delete') return map.delete(key);
      if (kind === 'transaction') {
        const items = keys.map((one) => [map, itemKeyOf(map, one)] as const);
        return transact(own.items, items, () =>
          stored.map((one) => (one === null ? undefined : withExpiry(...one))),
        );
      }
      const [value, expiry] = stored[0]!;
      return kind === 'set' ? map.set(key, value, expiry) : map.setMany([[key, value]], expiry);
    };
    for (const key of keys) this.busy.add(key);
    const call = await this.call(own, description, start);
    for (const key of keys) this.busy.delete(key);
    this.history.writes.push({
      ...call,
      values: new Map(keys.map((key, at) => [key, values[at]!])),
    });
  }

  private async writeFiller(): Promise<void> {
    const { deployment, cacheBytes, random } = this.options;
    const length = Math.min(FILLER_LENGTH_MAX, Math.floor(cacheBytes / 16));
    const own = await deployment.enter();
    await own.endOf(own.map<string>({}, 'filler').set(`k${random.int(1000)}`, '.'.repeat(length)));
  }

  private drawValue(): WrittenValue {
    const { random, time } = this.options;
    const ttlMs = random.pick([NO_EXPIRY, NO_EXPIRY, LONG_TTL_MS, 1 + random.int(SHORT_TTL_MS)]);
    const expiresMs = ttlMs === NO_EXPIRY ? NO_EXPIRY : Math.ceil(time.wallMs) + ttlMs;
    this.lastId += 1 + random.int(COLOR_COUNT);
    return { id: this.lastId, expiresMs };
  }

  private storedValueOf({
    id,
    expiresMs,
  }: WrittenValue): [RangeValue, { expiresMs: number | null }] {
    const padding = '.'.repeat(this.options.random.pick(PADDING_LENGTHS));
    const expiry = { expiresMs: expiresMs === NO_EXPIRY ? null : expiresMs };
    return [{ id, color: id % COLOR_COUNT, padding }, expiry];
  }

  // ----------------------------------------------------------------------------------------- Reads

  private drawQuery(): RangeQuery {
    const { random, variants } = this.options;
    const kind = random.pick(['get', 'get', 'getMany', 'list', 'list', 'list', 'count', 'count']);
    if (kind === 'get') return getOf(random.pick(KEYS));
    if (kind === 'getMany') return getManyOf(random.shuffle(KEYS).slice(0, 1 + random.int(6)));
    const selection = withFilter(withAlternatives(drawSelection(random), variants), variants);
    if (kind === 'count') return countOf(selection);
    const limit = random.pick([1, 2, 5, undefined, undefined]);
    return variedListOf(variants, selection, limit, random.chance(0.5), random.chance(0.4));
  }

  /** Records a read. Returns its result, or `undefined` if it has failed. */
  private async read(query: RangeQuery, open = (own: BulkProcess) => this.map(own)) {
    const { time, deployment, report } = this.options;
    const { kind, keys, limit, offset = 0, selects } = query;
    const own = await deployment.enter();
    const { nodeReadCount } = deployment;
    const expiredMs = Math.floor(time.wallMs);
    const { result, ...call } = await this.call(own, query.description, () => query.run(open(own)));
    if (result === undefined) return undefined;
    if (deployment.nodeReadCount === nodeReadCount) this.countHit(kind, result);
    const read = {
      ...call,
      selects,
      isLinearizable: kind === 'get' || kind === 'getMany',
      expiredMs,
      // Nodes whose clocks are ahead can collect a value early.
      mayBeExpiredMs: Math.max(time.wallMs, deployment.collectedExpiryMs),
    };
    if (typeof result === 'number') {
      this.history.reads.push({ ...read, keys, result });
      return result;
    }
    const positions = result.map(([key]) => keys.indexOf(key));
    if (result.length > limit || positions.some((at, index) => at <= (positions[index - 1] ?? -1)))
      report(`"${call.description}" returned the keys ${result.map(([key]) => key).join(', ')}`);
    // The keys that an offset has skipped are unknown. The isolation workload checks their number.
    const start = offset === 0 ? 0 : (positions[0] ?? keys.length);
    const covered = keys.slice(start, result.length === limit ? positions.at(-1)! + 1 : undefined);
    this.history.reads.push({ ...read, keys: covered, result: new Map(result) });
    return result;
  }

  private countHit(kind: RangeQuery['kind'], result: number | unknown[]): void {
    const { sometimes } = this.options;
    const isAbsent = Array.isArray(result) && result.length === 0;
    sometimes('ranges: a get is served from the cache', kind === 'get' && !isAbsent);
    sometimes(
      'ranges: a get of an absent key is served from the cache',
      kind === 'get' && isAbsent,
    );
    sometimes('ranges: a scan is served from the cache', kind === 'scan');
    sometimes('ranges: an index query is served from the cache', kind === 'index query');
    sometimes('ranges: a count is served from the cache', kind === 'count');
    sometimes('ranges: an index count is served from the cache', kind === 'index count');
  }

  /** Compares what the caches return with a scan of the nodes. No write may be in flight or in doubt. */
  private async compareWithNodes(): Promise<boolean> {
    const { time, report, sometimes } = this.options;
    await time.sleep(SHORT_TTL_MS + 1);
    for (const query of [listOf(), countOf()]) {
      const cached = await this.read(query);
      const stored = await this.read(query, (own) => own.uncachedMap(this.options.keyType));
      if (cached === undefined || stored === undefined) return false;
      if (String(cached) !== String(stored))
        report(`"${query.description}" returned ${cached}, but the nodes have ${stored}`);
    }
    sometimes('ranges: the cache is compared with the nodes', true);
    return true;
  }

  /** Makes a call, and waits until it ends or its process crashes. */
  private async call<Result>(
    own: BulkProcess,
    description: string,
    start: () => Promise<Result>,
  ): Promise<Outcome<Result> & { description: string; began: number; ended: number }> {
    const began = this.history.tick();
    const outcome = await own.outcomeOf(start());
    const ended = this.history.tick();
    const reason = outcome.error === undefined ? '' : `: ${problemOf(outcome.error)}`;
    this.options.log(
      `ranges: ${began} to ${ended}: ${description} in ${own.name} (${outcome.status})${reason}`,
    );
    return { ...outcome, description, began, ended };
  }

  private map(own: BulkProcess): ClusterMap<RangeValue> {
    return own.map<RangeValue>({ indexes: { byColor: 'color' }, keyType: this.options.keyType });
  }
}
