/**
 * Finds the items that have a value while its unique index may still lack their entries. A write cannot
 * wait for the backfill, which needs the lock of the write's item, and may have been abandoned. It scans
 * the map instead, and never waits for a lock. The writes that arrive during one pass share the next one.
 *
 * Invariant: a write gets the result of a pass that started after its request. That pass sees every item
 * that has had the value since before the index was declared. All other items have their entries.
 */
import { keyAfterPrefix, type Scan } from '../../../client/scans/scan.ts';
import { mapPrefix, type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { callName, show } from '../../../core/base/check.ts';
import { type Steps, Task, wait } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { checkAborted, RingletError } from '../../../core/errors.ts';
import { isValueError } from '../../contract/format/index-failure.ts';
import type { MapIndex } from '../../contract/format/map-index.ts';
import type { Claim } from '../../contract/format/unique-values.ts';
import type { Indexer, ItemEntries } from '../../contract/format/value-indexer.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';

type WantedValue = Claim & { readonly indexer: Indexer };

type Entries = readonly string[] | null;

export interface SearchResult {
  /** The keys of the items that had each value, by the prefix of its entries. */
  readonly found: ReadonlyMap<RecordKey, readonly RecordKey[]>;
  /** False if a value has more items than `found` lists. */
  readonly isComplete: boolean;
}

/** The wait of one claim for a pass. */
interface Request {
  readonly claim: WantedValue;
  readonly found: RecordKey[];
  isOver: boolean;
  readonly end: (error?: unknown) => void;
}

interface ValueSearchOptions {
  readonly time: StepTime;
  readonly indexes: { hasAllEntries(map: string, id: number): boolean };
  /** Scans the items of a cluster or a table in the background. */
  readonly scanValues: (scan: Scan) => Batches<{ key: RecordKey; value: Uint8Array | null }>;
}

const FOUND_COUNT_MAX = 256;
/** The interval at which a waiting write checks its signal, and whether the backfill has ended. */
const POLL_MS = 50;
const NOTHING: SearchResult = { found: new Map(), isComplete: true };

export class ValueSearch {
  private readonly options: ValueSearchOptions;
  /** The requests for the next pass of each map that is being scanned. */
  private readonly waiting = new Map<string, Request[]>();

  constructor(options: ValueSearchOptions) {
    this.options = options;
  }

  /** Searches for the values whose indexes may lack entries. The caller must list the entries afterward. */
  *find(all: readonly WantedValue[], settings: TimedSettings): Steps<SearchResult> {
    const { time } = this.options;
    const claims = all.filter(this.needsSearch);
    if (claims.length === 0) return NOTHING;
    settings.origin?.onWait('other');
    let requests: Request[] = [];
    const task = new Task(
      wait<void>((onDone, onFailed) => {
        requests = this.request(claims, onDone, onFailed);
      }),
    );
    try {
      while (!task.isDone) {
        checkAborted(callName(settings.caller), settings.signal);
        if (!claims.some(this.needsSearch)) return NOTHING;
        if (time.nowMs >= settings.endMs) throw timeoutError(settings.caller, claims[0]!);
        yield* task.waitAtMost(time, Math.min(POLL_MS, settings.endMs - time.nowMs));
      }
      yield* task.join();
    } finally {
      for (const request of requests) request.isOver = true;
    }
    return {
      found: new Map(requests.map(({ claim, found }) => [claim.prefix, found])),
      isComplete: requests.every(({ found }) => found.length < FOUND_COUNT_MAX),
    };
  }

  private readonly needsSearch = ({ item, index }: Claim): boolean =>
    !this.options.indexes.hasAllEntries(splitRecordKey(item).name, index.id);

  /** Calls one of the callbacks once, when all passes have ended or one has failed. */
  private request(
    claims: readonly WantedValue[],
    onDone: () => void,
    onFailed: (error: unknown) => void,
  ): Request[] {
    let leftCount = claims.length;
    const end = (error?: unknown): void => {
      if (leftCount <= 0) return;
      leftCount = error === undefined ? leftCount - 1 : 0;
      if (error !== undefined) onFailed(error);
      else if (leftCount === 0) onDone();
    };
    return claims.map((claim) => {
      const request = { claim, found: [], isOver: false, end };
      const { name } = splitRecordKey(claim.item);
      if (this.waiting.get(name)?.push(request) === undefined) void this.runPasses(name, [request]);
      return request;
    });
  }

  private async runPasses(map: string, waiting: Request[]): Promise<void> {
    this.waiting.set(map, waiting);
    // The other claims of the same commit, and the other writes of a bulk call, join the first pass.
    await Promise.resolve();
    while (waiting.length > 0) {
      const requests = waiting.splice(0);
      const error = await this.pass(map, requests).catch((thrown: unknown) => thrown);
      for (const request of requests) request.end(error);
    }
    this.waiting.delete(map);
  }

  private async pass(map: string, requests: Request[]): Promise<undefined> {
    const byIndex = new Map<MapIndex, Map<string, Request[]>>();
    for (const own of Map.groupBy(requests, ({ claim }) => claim.index.id).values())
      byIndex.set(
        own[0]!.claim.index,
        Map.groupBy(own, ({ claim }) => claim.values),
      );
    const active = [...requests];
    const from = mapPrefix(map) as string as RecordKey;
    const range = { from, to: keyAfterPrefix(from) as RecordKey, order: 'ascending' } as const;
    const scan = {
      ...range,
      limit: Number.POSITIVE_INFINITY,
      keysOnly: false,
      includesExpired: true,
    };
    for await (const batch of this.options.scanValues(scan)) {
      for (const { key, value } of batch) {
        if (value === null) continue;
        for (const [index, byValues] of byIndex) {
          const read = entriesOf(value, index, active);
          const entries = read instanceof Promise ? await read : read;
          if (entries === null) return;
          for (const values of entries) {
            for (const { found } of byValues.get(values) ?? [])
              if (found.length < FOUND_COUNT_MAX) found.push(key);
          }
        }
      }
    }
  }
}

/**
 * Returns the entries of a value, or `null` if no request is waiting any more. An indexer can belong to
 * another process, and works only while its own request is waiting.
 */
function entriesOf(
  value: Uint8Array,
  index: MapIndex,
  active: Request[],
): Entries | Promise<Entries> {
  while (active.at(-1)?.isOver === true) active.pop();
  const request = active.at(-1);
  if (request === undefined) return null;
  const ofIndex = (entries: ItemEntries | null): Entries => entries?.[0] ?? [];
  const recover = (error: unknown): Entries | Promise<Entries> => {
    if (!request.isOver && isValueError(error)) return [];
    active.pop()!.end(error);
    return entriesOf(value, index, active);
  };
  try {
    const read = request.claim.indexer(value, [index]);
    return read instanceof Promise ? read.then(ofIndex, recover) : ofIndex(read);
  } catch (error) {
    return recover(error);
  }
}

function timeoutError(caller: string, { index }: Claim): RingletError {
  const problem = `${callName(caller)}: timed out searching the map for a duplicate, because the unique index ${show(index.name)} is still being built`;
  const advice =
    'Retry later, or increase `timeoutMs`. A query of the index resumes its backfill and waits for it.';
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
}
