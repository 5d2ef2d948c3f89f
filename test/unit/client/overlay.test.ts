/** Compares the reads through an overlay with those of nodes that have already stored its writes. */
import test from 'ava';
import { type OverlaidClient, Overlay } from '../../../lib/client/overlay.ts';
import type { ScanResult } from '../../../lib/client/request.ts';
import {
  type ActorAddress,
  bucketPrefix,
  keyAfter,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { IntentWrite } from '../../../lib/core/clock/intent-writes.ts';
import { encodeSequencedRecord } from '../../../lib/core/clock/sequenced-record.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { PageRequest } from '../../../lib/core/protocol/messages.ts';
import type { DirectPage } from '../../../lib/core/scan/compare-rows.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { seed } from '../../helpers/runner/seed.ts';

const NODE = 0 as ActorAddress;
const WALL_MS = 1000;
const CASE_COUNT = 200;
const PARTITIONS = [0, 1, 2] as PartitionId[];
const settings = settingsOf({ n: 3, r: 2, w: 2 });
const locations = Array.from({ length: 20 }, (_, at) => ({
  partition: PARTITIONS[at % 3]!,
  recordKey: recordKey(mapPrefix('m'), `k${10 + at}`),
}));

type Range = Pick<PageRequest, 'from' | 'to'>;

const recordOf = ({ write }: IntentWrite) => encodeSequencedRecord(write, 3);
const keyOf = ({ location }: IntentWrite) => location.recordKey;
const within = (writes: readonly IntentWrite[], { from, to }: Range) =>
  writes.filter((one) => from <= keyOf(one) && keyOf(one) < to);

function fail(error: unknown): never {
  throw error;
}

/** Returns a page of the nodes. Like a real one, it omits deleted items, and a count also omits expired ones. */
function pageOf(stored: readonly IntentWrite[], wanted: PageRequest): ScanResult {
  const all = within(stored, wanted).filter(
    ({ location, write }) => write.value !== null && wanted.partitions.includes(location.partition),
  );
  if (wanted.order === 'descending') all.reverse();
  const covered = all.slice(0, wanted.countMax);
  const isCount = wanted.content === 'count';
  const listed = isCount ? [] : covered;
  const expiries = covered.map(({ write }) => write.expiresMs);
  const counted = isCount ? expiries.filter((expiresMs) => expiresMs > WALL_MS) : [];
  const page = {
    through: all.length > covered.length ? keyOf(covered.at(-1)!) : null,
    keys: listed.map(keyOf),
    partitions: listed.map(({ location }) => location.partition),
    records: listed.map(recordOf),
  };
  const countValidUntilMs = Math.min(NO_EXPIRY, ...counted);
  return { page, mustSplit: false, count: counted.length, countValidUntilMs, coordinator: NODE };
}

/** Draws the items on the nodes, some deferred writes, and a request. */
function drawCase(random: Prng, content: PageRequest['content']) {
  const draw = (sequenceNumber: number, oneIn: number): IntentWrite[] =>
    locations
      .filter(() => random.int(oneIn) === 0)
      .map((location) => {
        const value = random.int(3) === 0 ? null : Uint8Array.of(random.int(256));
        const expires = value !== null && random.int(3) === 0;
        const expiresMs = expires ? WALL_MS - 2 + random.int(10) : NO_EXPIRY;
        return { location, write: { sequenceNumber, value, expiresMs } };
      });
  const stored = draw(1, 1 + random.int(2));
  const deferred = draw(2, 1 + random.int(8));
  const byKey = new Map([...stored, ...deferred].map((one) => [keyOf(one), one]));
  const merged = locations.flatMap(({ recordKey }) => byKey.get(recordKey) ?? []);
  const wanted: PageRequest = {
    partitions: PARTITIONS.slice(random.int(3)),
    from: locations[random.int(8)]!.recordKey,
    to: locations[12 + random.int(8)]!.recordKey,
    order: content === 'count' || random.int(2) === 0 ? 'ascending' : 'descending',
    countMax: 1 + random.int(8),
    bytesMax: 1 << 20,
    content,
    wallMs: WALL_MS,
  };
  return { stored, deferred, merged, wanted };
}

function overlayOf(deferred: readonly IntentWrite[], client: Partial<OverlaidClient>): Overlay {
  return new Overlay(client as OverlaidClient, {
    mayHave: () => true,
    find: (range, _, onDone) => onDone(within(deferred, range), 0),
  });
}

/** Reads all pages of a request, and returns their rows and the sum of their counts. */
function readAll(first: PageRequest, readPage: (wanted: PageRequest) => ScanResult) {
  const total = { rows: [] as unknown[], count: 0, validUntilMs: NO_EXPIRY };
  for (let wanted = first; ; ) {
    const { page, count, countValidUntilMs } = readPage(wanted);
    total.rows.push(...page.keys.map((key, at) => [key, page.partitions[at], page.records[at]]));
    total.count += count;
    total.validUntilMs = Math.min(total.validUntilMs, countValidUntilMs);
    if (page.through === null) return total;
    wanted =
      wanted.order === 'ascending'
        ? { ...wanted, from: keyAfter(page.through) }
        : { ...wanted, to: page.through };
  }
}

for (const content of ['keys', 'count'] as const) {
  test(`the pages of a scan of ${content === 'count' ? 'counts' : content} include the deferred writes`, (t) => {
    const random = new Prng(seed);
    for (let at = 0; at < CASE_COUNT; at++) {
      const { stored, deferred, merged, wanted } = drawCase(random, content);
      const overlay = overlayOf(deferred, {
        startScan: (own, _, onDone) => onDone(pageOf(stored, own)),
      });
      const actual = readAll(wanted, (own) => {
        let result!: ScanResult;
        overlay.startScan(own, settings, (page) => (result = page), fail);
        return result;
      });
      const expected = readAll(wanted, (own) => pageOf(merged, own));
      t.deepEqual(actual, expected, `seed ${seed}, case ${at}`);
    }
  });
}

test('a direct page includes the deferred writes, except where its caller must scan', (t) => {
  const random = new Prng(seed);
  for (let at = 0; at < CASE_COUNT; at++) {
    const { stored, deferred, merged, wanted } = drawCase(random, 'keys');
    const differing = { from: locations[5]!.recordKey, to: locations[14]!.recordKey };
    const isCovered = ({ location: { partition, recordKey: key } }: IntentWrite) =>
      partition === 2 || (partition === 1 && (key < differing.from || key >= differing.to));
    const directPageOf = (writes: readonly IntentWrite[], own: PageRequest): DirectPage => {
      const { page } = pageOf(writes.filter(isCovered), { ...own, partitions: PARTITIONS });
      const found = page.keys.map((key, index) => ({
        key,
        partition: page.partitions[index]!,
        record: page.records[index]!,
        coordinator: NODE,
      }));
      const declined = new Set([PARTITIONS[0]!]);
      return {
        found,
        through: page.through,
        declined,
        differing: new Map([[PARTITIONS[1]!, differing]]),
      };
    };
    const page = directPageOf(stored, wanted);
    const { through } = page;
    const end =
      through && (wanted.order === 'ascending' ? { to: keyAfter(through) } : { from: through });
    const { found } = directPageOf(merged, { ...wanted, ...end, countMax: locations.length });
    const overlay = overlayOf(deferred, { startRange: (_, __, onDone) => onDone(page) });
    const check = (actual: DirectPage | null) =>
      t.deepEqual(actual, { ...page, found }, `seed ${seed}, case ${at}`);
    overlay.startRange({ ...wanted, home: null }, settings, check, fail);
  }
  t.plan(CASE_COUNT);
});

test('a get of a deferred write asks the nodes only if they may have a fault, and then reports it', (t) => {
  const location = locations[0]!;
  const deferred = { location, write: { sequenceNumber: 2, value: null, expiresMs: NO_EXPIRY } };
  const get = (code: string | null) => {
    let outcome: unknown;
    overlayOf([deferred], {
      recall: (_, __, onDone) => onDone(code === null),
      startGet: (...[, , , , , onFailed]) => onFailed({ code } as never),
    }).startGet(
      location.partition,
      location.recordKey,
      'quorum',
      settings,
      ({ record }) => (outcome = record),
      (error) => (outcome = error.code),
    );
    return outcome;
  };
  t.deepEqual(get(null), recordOf(deferred));
  t.deepEqual(get('RINGLET_RECORD_CORRUPT'), recordOf(deferred));
  t.is(get('RINGLET_UNAVAILABLE'), 'RINGLET_UNAVAILABLE');
});

test('the reads of buckets and of the nodes alone bypass the overlay', (t) => {
  const overlay = overlayOf([], {});
  const isHandled = (key: RecordKey, readsOnlyNodes: boolean) =>
    overlay.startGet(PARTITIONS[0]!, key, 'quorum', { ...settings, readsOnlyNodes }, fail, fail);
  t.false(isHandled(recordKey(bucketPrefix('b'), 'k'), false));
  t.false(isHandled(locations[0]!.recordKey, true));
});
