/**
 * A model test of the row cache, the count cache and the write tracker. Writes, fills, cursors and counts
 * are coroutines that run in a random order, and a plain map stands for a majority of the nodes. A cached
 * row must equal what the nodes have at that moment, and a cached count must include exactly the committed
 * writes.
 */
import assert from 'node:assert/strict';
import test from 'ava';
import { keyAfterPrefix } from '../../../lib/client/scans/scan.ts';
import {
  indexPrefix,
  isIndexKey,
  keyAfter,
  keyOrders,
  mapPrefix,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { NO_BYTES } from '../../../lib/core/base/bytes.ts';
import { GROUP_SEPARATOR } from '../../../lib/core/base/key.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { encodeSequencedRecord } from '../../../lib/core/clock/sequenced-record.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { FoundRecord } from '../../../lib/core/scan/compare-rows.ts';
import type { ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import { type ItemWrite, NO_ITEM, removalWith } from '../../../lib/maps/contract/format/item.ts';
import { isInRange, type KeyRange } from '../../../lib/maps/contract/format/key-ranges.ts';
import { RangeFiller } from '../../../lib/maps/sequencer/cache/range-filler.ts';
import {
  ABSENT_MS,
  type PendingEntry,
  type WrittenItem,
} from '../../../lib/maps/sequencer/tracking/write-tracker.ts';
import { CacheFixture, PARTITION_COUNT } from '../../helpers/cluster/cache-fixture.ts';
import { seed } from '../../helpers/runner/seed.ts';

const RUN_COUNT = 100;
const STEP_COUNT = 1500;

/** The first map has an index on the first byte of its values. The other allows blind writes. */
const [INDEXED, PLAIN, INDEX] = [mapPrefix('m'), mapPrefix('n'), indexPrefix('m', 1)];
const COLORS = [0, 1];
const group = `c${GROUP_SEPARATOR}`;
const names = ['a', 'a\0', 'b', `${group}1`, `${group}2`, `${group}3`, 'd', 'e'];
const keysOf = (prefix: string) => names.map((name) => (prefix + name) as RecordKey);
const colorPrefix = (color: number) => `${INDEX}${color}${GROUP_SEPARATOR}`;
const entryOf = (item: RecordKey, color: number) =>
  (colorPrefix(color) + item.slice(INDEXED.length)) as RecordKey;
const items = [...keysOf(INDEXED), ...keysOf(PLAIN)];
const keys = [...items, ...COLORS.flatMap((color) => keysOf(colorPrefix(color)))];

function locate(recordKey: RecordKey): ItemLocation {
  return { recordKey, partition: (keys.indexOf(recordKey) % PARTITION_COUNT) as PartitionId };
}

function rangeOf(prefix: string): KeyRange {
  return { from: prefix as RecordKey, to: keyAfterPrefix(prefix) as RecordKey };
}

const countedRanges = [
  ...[INDEXED, PLAIN, PLAIN + group, INDEX, colorPrefix(0)].map(rangeOf),
  { from: `${PLAIN}b` as RecordKey, to: `${PLAIN}e` as RecordKey },
];

type Task = Generator<void, void, void>;

class Model extends CacheFixture {
  readonly hits = { get: 0, gap: 0, row: 0, count: 0 };
  private readonly random: Prng;
  private readonly nodes = new Map<RecordKey, ItemWrite>();
  /** The items of the nodes without the pending writes. */
  private readonly committed = new Map<RecordKey, ItemWrite>();
  private readonly locked = new Set<RecordKey>();
  private readonly tasks: Task[] = [];
  private readonly lengths: readonly number[];
  private readonly lossRate: number;
  private readonly collectionRate: number;
  private lastNumber = 0;
  /** Stands for the exact ranges of the index, which a loss discards. */
  private basis = {};
  /** The keys whose writes have overlapped a loss, so that their index entries may be missing. */
  private readonly inexact = new Set<RecordKey>();

  constructor(random: Prng) {
    super({ bytesMax: random.pick([1500, 3000, 8000, 2 ** 20, 2 ** 20]), idleMs: 1 });
    this.random = random;
    this.lengths = random.pick([[1], [1, 9, 40, 150], [1, 1, 300, 900], [1, 1, 1, 1, 5000]]);
    this.lossRate = random.pick([0, 0.002, 0.02]);
    this.collectionRate = random.pick([0, 0, 0.01]);
  }

  step(): void {
    const { random, tasks } = this;
    if (random.chance(0.2)) this.time.wallMs++;
    if (random.chance(0.01)) this.timers.pop()?.();
    if (random.chance(this.lossRate)) this.loseData();
    if (random.chance(this.collectionRate)) this.collectEarly();
    if (tasks.length === 0 || (tasks.length < 6 && random.chance(0.25))) {
      const kinds = [this.write, this.write, this.fillKey, this.fillRange, this.scan, this.count];
      tasks.push(random.pick(kinds).call(this));
    }
    const index = random.int(tasks.length);
    if (tasks[index]!.next().done) tasks.splice(index, 1);
    this.checkGet(random.pick(items));
    this.checkCount(random.pick(countedRanges));
  }

  // -------------------------------------------------------------------------------------- The nodes

  private stored(key: RecordKey): ItemWrite {
    return this.nodes.get(key) ?? NO_ITEM;
  }

  private isLive({ value, expiresMs }: ItemWrite): boolean {
    return value !== null && expiresMs > this.time.wallMs;
  }

  /** Returns the write of an item, or of the item that an index entry matches. */
  private current(key: RecordKey, writes = this.nodes): ItemWrite {
    if (!isIndexKey(key)) return writes.get(key) ?? NO_ITEM;
    const item = (INDEXED + key.slice(colorPrefix(0).length)) as RecordKey;
    const write = writes.get(item) ?? NO_ITEM;
    return write.value !== null && entryOf(item, write.value[0]!) === key ? write : NO_ITEM;
  }

  private deliver(key: RecordKey, write: ItemWrite): void {
    if (write.sequenceNumber >= this.stored(key).sequenceNumber) this.nodes.set(key, write);
  }

  private loseData(): void {
    const { random, client } = this;
    const cause = random.pick(['outage', 'ring-change', 'repair']);
    const lost = random.int(PARTITION_COUNT);
    if (cause === 'outage') this.reportOutage((partition) => partition === lost);
    else if (cause === 'repair') client.repairCount++;
    else client.ring = { ...client.ring, epoch: client.ring.epoch + 1 };
    for (const key of items.filter((one) => locate(one).partition === lost)) {
      // A repair can also bring back an item, for example one that a salvage has found.
      if (random.chance(0.5) || key.startsWith(INDEXED)) this.nodes.delete(key);
      else this.nodes.set(key, { ...this.drawWrite(), sequenceNumber: 1 });
      this.committed.set(key, this.stored(key));
    }
    this.discardExactRanges();
  }

  /** Removes values that have not expired yet, as nodes do whose clocks are ahead. */
  private collectEarly(): void {
    const { client, nodes, committed, time } = this;
    client.collectedExpiryMs = Math.max(client.collectedExpiryMs, time.wallMs + 30);
    for (const writes of [nodes, committed]) {
      for (const [key, { value, expiresMs }] of writes)
        if (value !== null && expiresMs <= client.collectedExpiryMs) writes.delete(key);
    }
    this.discardExactRanges();
  }

  private discardExactRanges(): void {
    this.basis = {};
    for (const key of this.locked) this.inexact.add(key);
  }

  // ----------------------------------------------------------------------------------------- Writes

  private drawWrite(): ItemWrite {
    const { random, time, lastNumber: sequenceNumber } = this;
    if (random.chance(0.3)) return removalWith(sequenceNumber, time.wallMs);
    const value = new Uint8Array(random.pick(this.lengths)).fill(sequenceNumber);
    value[0] = random.pick(COLORS);
    const expiresMs = random.chance(0.6) ? NO_EXPIRY : time.wallMs + 1 + random.int(40);
    return { sequenceNumber, value, expiresMs };
  }

  private *write(): Task {
    const { random, tracker, locked } = this;
    const idle = random.shuffle(items).filter((key) => !locked.has(key));
    const own = idle.slice(0, random.pick([1, 1, 1, 2, 3]));
    if (own.length === 0) return;
    const sequenceNumber = ++this.lastNumber;
    const writes = own.map((key): WrittenItem => {
      const isBlind = key.startsWith(PLAIN) && random.chance(0.6);
      const before = isBlind ? null : { ...this.stored(key), isOnMajority: true };
      return { location: locate(key), write: this.drawWrite(), before, seenMs: this.time.wallMs };
    });
    for (const key of own) locked.add(key);
    const commit = tracker.begin(writes, writes, random.chance(0.25));
    const entries = writes.flatMap(changedEntries);
    const deliverEntry = ({ entry, afterMs }: PendingEntry) => {
      const value = afterMs === ABSENT_MS ? null : NO_BYTES;
      this.deliver(entry.recordKey, { sequenceNumber, value, expiresMs: afterMs });
    };
    const added = entries.filter(({ beforeMs, afterMs }) => afterMs > beforeMs);
    const outcome = random.pick(['abort', 'doubt', 'commit', 'commit', 'commit', 'commit']);
    yield;
    tracker.beginEntries(commit, entries);
    for (const entry of added) yield deliverEntry(entry);
    if (outcome === 'abort') tracker.abort(commit);
    else {
      if (outcome === 'doubt') tracker.doubt(commit);
      for (const { location, write } of writes) {
        while (random.chance(outcome === 'doubt' ? 0.8 : 0.4)) yield;
        yield this.deliver(location.recordKey, write);
      }
      for (const key of own) this.committed.set(key, this.stored(key));
      tracker.commit(commit);
    }
    for (const key of own) if (locked.delete(key) && this.inexact.delete(key)) this.basis = {};
    if (outcome === 'abort') return;
    for (const entry of added) tracker.endEntry(entry);
    for (const entry of entries.filter((one) => !added.includes(one))) {
      yield;
      yield deliverEntry(entry);
      tracker.endEntry(entry);
    }
  }

  // ------------------------------------------------------------------------------------------ Fills

  private *fillKey(): Task {
    const { random, rows } = this;
    const key = random.pick(keys);
    const fill = rows.beginFill(locate(key));
    if (fill === null) return;
    yield;
    const write = this.stored(key);
    while (random.chance(0.8)) yield;
    rows.endFill(fill, random.chance(0.1) ? null : write);
  }

  private drawScan() {
    const { random } = this;
    const entire = rangeOf(random.pick([INDEXED, PLAIN, PLAIN, INDEX]));
    const inside = keys.filter((key) => isInRange(entire, key));
    const bounds = [...inside, ...inside.map(keyAfter), entire.from, entire.to];
    const [from, to] = random.shuffle(bounds).slice(0, 2).sort() as [RecordKey, RecordKey];
    const range = random.chance(0.4) ? entire : { from, to };
    const order = random.pick(keyOrders);
    const covered = inside.filter((key) => isInRange(range, key));
    if (order === 'descending') covered.reverse();
    const keysOnly = entire.from === INDEX || random.chance(0.4);
    return { scan: { ...range, order, keysOnly, limit: Number.POSITIVE_INFINITY }, covered };
  }

  /** Reads a range in pages, whose keys are read at different times. */
  private *fillRange(): Task {
    const { random } = this;
    const { scan, covered } = this.drawScan();
    const isAscending = scan.order === 'ascending';
    const filler = new RangeFiller(this.rows, scan);
    do {
      filler.onRequest();
      const part = covered.splice(0, random.pick([1, 2, 16]));
      const page: FoundRecord[] = [];
      for (const key of part) {
        if (random.chance(0.3)) yield;
        const write = this.stored(key);
        if (!this.isLive(write)) continue;
        const record = random.chance(0.05) ? null : encodeSequencedRecord(write, 3);
        page.push({ key, partition: locate(key).partition, record } as FoundRecord);
      }
      while (random.chance(0.5)) yield;
      const end = isAscending ? scan.to : scan.from;
      const last = part.at(-1)!;
      filler.onPage(page, covered.length === 0 ? end : isAscending ? keyAfter(last) : last);
    } while (covered.length > 0);
    filler.close();
  }

  private *count(): Task {
    const { random, counts, time } = this;
    const range = random.pick(countedRanges);
    const isIndex = isIndexKey(range.from);
    if (isIndex && !this.isExact) return;
    const cached = counts.begin(range, isIndex ? this.basis : null);
    if (cached === null) return;
    const tally = { count: 0, validFromMs: time.wallMs, validUntilMs: NO_EXPIRY };
    for (const key of keys.filter((one) => isInRange(range, one))) {
      const write = this.current(key, this.committed);
      if (write.value === null || write.expiresMs <= tally.validFromMs) continue;
      tally.count++;
      tally.validUntilMs = Math.min(tally.validUntilMs, write.expiresMs);
    }
    while (random.chance(0.7)) yield;
    counts.end(cached, random.chance(0.05) ? null : tally);
  }

  private get isExact(): boolean {
    return this.inexact.size === 0 && this.client.collectedExpiryMs <= this.time.wallMs;
  }

  // ----------------------------------------------------------------------------------------- Checks

  private checkGet(key: RecordKey): void {
    const lookup = this.random.pick(['read', 'stream', 'stream', 'stream', 'change'] as const);
    const found = this.rows.get(key, this.random.chance(0.01) ? 'take' : lookup);
    if (found === null) return;
    this.hits.get++;
    const stored = this.stored(key);
    const name = JSON.stringify(key);
    assert.equal(this.isLive(found), this.isLive(stored), `whether ${name} exists`);
    if (lookup === 'change' || this.isLive(found))
      assert.equal(found.sequenceNumber, stored.sequenceNumber, `the version of ${name}`);
    if (this.isLive(found)) assertSame(found, stored);
  }

  private checkCount(range: KeyRange): void {
    const isIndex = isIndexKey(range.from);
    if (isIndex && !this.isExact) return;
    const count = this.counts.get(range, isIndex ? this.basis : null);
    if (count === null) return;
    this.hits.count++;
    const live = keys.filter(
      (key) => isInRange(range, key) && this.isLive(this.current(key, this.committed)),
    );
    assert.equal(count, live.length, `the count of ${JSON.stringify(range)}`);
  }

  /** An index entry may follow its own record instead of its item, because queries verify it. */
  private checkListed(key: RecordKey, isListed: boolean): void {
    const states = [this.current(key), this.stored(key)].map((write) => this.isLive(write));
    const problem = `a cursor ${isListed ? 'lists' : 'skips'} ${JSON.stringify(key)}`;
    assert.ok(states.includes(isListed), problem);
    this.hits[isListed ? 'row' : 'gap']++;
  }

  private *scan(): Task {
    const { scan, covered } = this.drawScan();
    const cursor = this.rows.openCursor(scan);
    for (;;) {
      this.tracker.checkLosses();
      const row = cursor.next(this.time);
      const reached = row?.key ?? cursor.unknown?.recordKey;
      assert.ok(reached === undefined || covered.includes(reached), 'a cursor leaves its range');
      const isDone = cursor.isComplete;
      while (covered.length > 0 && (isDone || !isInRange(cursor, covered[0]!))) {
        const key = covered.shift()!;
        if (key !== cursor.unknown?.recordKey) this.checkListed(key, key === reached);
      }
      if (reached === undefined) return;
      assert.equal(row?.partition ?? cursor.unknown!.partition, locate(reached).partition);
      if (row !== null && !scan.keysOnly) assertSame(row.item, this.stored(row.key));
      if (this.random.chance(0.5)) yield;
    }
  }
}

function assertSame(found: Pick<ItemWrite, 'value' | 'expiresMs'>, stored: ItemWrite): void {
  assert.equal(found.expiresMs, stored.expiresMs);
  assert.equal(Buffer.compare(found.value!, stored.value!), 0, 'a cached value differs');
}

function changedEntries({ location: item, before, write }: WrittenItem): PendingEntry[] {
  if (!item.recordKey.startsWith(INDEXED)) return [];
  return COLORS.flatMap((color) => {
    const [beforeMs, afterMs] = [before!, write].map(({ value, expiresMs }) =>
      value?.[0] === color ? expiresMs : ABSENT_MS,
    ) as [number, number];
    const entry = locate(entryOf(item.recordKey, color));
    return beforeMs === afterMs ? [] : [{ entry, item, beforeMs, afterMs, state: 'writing' }];
  });
}

test(`the caches agree with a model of the nodes (seed ${seed})`, (t) => {
  const hits = { get: 0, gap: 0, row: 0, count: 0 };
  for (let run = 0; run < RUN_COUNT; run++) {
    const model = new Model(new Prng(seed).split(`run ${run}`));
    let step = 0;
    try {
      for (; step < STEP_COUNT; step++) model.step();
    } catch (cause) {
      throw new Error(`run ${run}, step ${step}: ${(cause as Error).message}`, { cause });
    }
    for (const kind of ['get', 'gap', 'row', 'count'] as const) hits[kind] += model.hits[kind];
  }
  for (const [kind, count] of Object.entries(hits))
    t.true(count > 5 * RUN_COUNT, `${kind} ${count}`);
});
