/**
 * Flips single bits in the fields that give a store's files their structure: page headers, cell
 * pointers, row headers and keys. After each flip, every get and listing must return the complete
 * result, mark the affected records as corrupt under their own keys, or throw.
 */
import fs from 'node:fs';
import type { KeyOrder, PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { CORRUPT, type PartitionKey } from '../../../lib/core/store/partition-store.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import { blocksSuffix } from '../../../workers/storage/wal/file-names.ts';
import {
  bytesOf,
  copyStoreFiles,
  keyOf,
  partitionId,
  storeOptions,
  textOf,
} from '../store/store-fixture.ts';

const KEY_COUNT = 180;
const partitions = [2, 3].map(partitionId);

/** The bytes before and after the start of a key that hold its row's header, key and checksum. */
const ROW_FIELDS = [-8, 14] as const;
/** The bytes of a page that hold its header and its first cell pointers. */
const PAGE_FIELDS = [0, 14] as const;

const keyAt = (index: number) => keyOf(`key-${100 + index}`);
const nameOf = ({ partition, key }: PartitionKey) => `${partition}/${key}`;

/** Returns a key's value after the given session, or `null` if that session removed it. */
function valueAt(index: number, session: number): string | null {
  if (session === 1 && index % 10 === 4) return null;
  return `${index % 2 === 0 ? session : 0}`.repeat(index % 30 === 0 ? 2500 : 60 + 2 * index);
}

/**
 * Writes the store that {@link flipFields} expects. A second session changes every other key. An
 * archive of format 5 has the same records, so they must not change.
 */
export function fillForFlips(open: () => NodeStore): void {
  for (const session of [0, 1]) {
    const store = open();
    for (const partition of partitions) {
      for (let index = 0; index < KEY_COUNT; index += 1 + session) {
        const value = valueAt(index, session);
        if (value === null) store.remove(partition, keyAt(index));
        else store.put(partition, keyAt(index), bytesOf(value));
      }
    }
    store.close();
  }
}

/**
 * Flips `count` random bits, each in a fresh copy of the store.
 * @returns a description of each flip that caused a wrong result without an error
 */
export function flipFields(source: string, count: number, random: Prng): string[] {
  const file = `${source}.flipped`;
  const suffixes = ['', blocksSuffix].filter((suffix) => fs.existsSync(source + suffix));
  const wrong: string[] = [];
  for (let round = 0; round < count; round++) {
    copyStoreFiles(source, file);
    const suffix = random.pick(suffixes);
    const bytes = fs.readFileSync(file + suffix);
    const [offset, bit] = [drawOffset(bytes, random), random.int(8)];
    bytes[offset]! ^= 1 << bit;
    fs.writeFileSync(file + suffix, bytes);
    const problem = check(file, random);
    if (problem !== null) wrong.push(`bit ${bit} of byte ${offset} in .db${suffix}: ${problem}`);
  }
  return wrong;
}

function drawOffset(bytes: Buffer, random: Prng): number {
  const { index } = random.pick([...bytes.toString('latin1').matchAll(/key-\d{3}/g)]);
  const page = PAGE_SIZE * (1 + random.int(bytes.length / PAGE_SIZE - 1));
  const [start, [first, end]] = random.chance(0.5) ? [index, ROW_FIELDS] : [page, PAGE_FIELDS];
  return Math.min(bytes.length - 1, start + first + random.int(end - first));
}

/** Runs the reads in random order, because the first error ends the store's session. */
function check(file: string, random: Prng): string | null {
  let store: NodeStore | null = null;
  try {
    store = openNodeStore(storeOptions(file, { hasPeers: false, limits: defaultLimits }));
    const reads = partitions.flatMap((partition) =>
      [checkGets, checkListing, checkRanges, checkBatchedGets].map(
        (read) => () => read(store!, partition, random),
      ),
    );
    reads.push(() => checkMergedPages(store!, random));
    while (reads.length > 0) {
      const problem = reads.splice(random.int(reads.length), 1)[0]!();
      if (problem !== null) return problem;
    }
    return null;
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return null;
  } finally {
    store?.discard();
  }
}

function checkGets(store: NodeStore, partition: PartitionId): string | null {
  for (let index = 0; index < KEY_COUNT; index++) {
    const found = textOf(store.get(partition, keyAt(index)));
    if (found !== 'CORRUPT' && found !== valueAt(index, 1))
      return `get() returns a wrong value for ${keyAt(index)}`;
  }
  return null;
}

function checkBatchedGets(store: NodeStore, partition: PartitionId): string | null {
  const keys = Array.from({ length: KEY_COUNT }, (_, index) => ({ partition, key: keyAt(index) }));
  const entries = store.getOutlines(keys);
  const records = store.readRecords(entries.filter((entry) => entry !== null));
  const isCorrect = entries.every((entry, index) => {
    const found = entry && textOf(records.shift()!);
    return found === 'CORRUPT' || found === valueAt(index, 1);
  });
  return isCorrect ? null : 'a batched get returns a wrong value';
}

function checkMergedPages(store: NodeStore, random: Prng): string | null {
  const order = random.pick(['ascending', 'descending'] as const);
  const length = random.pick([4, 30]);
  for (let first = 0; first < KEY_COUNT; first += length) {
    const indexes = Array.from({ length }, (_, offset) => first + offset);
    const [from, to] = [keyAt(first), keyAt(first + length)];
    const page = store.scanOutlines({ partitions, from, to, order, countMax: 2 * length });
    const corrupt = page.filter(({ record }) => record === CORRUPT).map(nameOf);
    const expected = indexes.flatMap((index) =>
      partitions
        .map((partition) => nameOf({ partition, key: keyAt(index) }))
        .filter((name) => valueAt(index, 1) !== null || corrupt.includes(name)),
    );
    if (order === 'descending') expected.reverse();
    if (page.map(nameOf).join() !== expected.join())
      return `a merged page from ${from} has the wrong keys`;
  }
  return null;
}

function checkListing(store: NodeStore, partition: PartitionId, random: Prng): string | null {
  if (store.nextPartition(partitionId(partition - 1)) !== partition)
    return 'nextPartition() skips a partition';
  return checkRange(store, partition, 0, KEY_COUNT, random.pick(['ascending', 'descending']));
}

/** Lists short ranges, so that most keys are next to a bound. */
function checkRanges(store: NodeStore, partition: PartitionId, random: Prng): string | null {
  const order = random.pick(['ascending', 'descending'] as const);
  for (let first = 0; first < KEY_COUNT; first += 3) {
    const problem = checkRange(store, partition, first, first + 3, order);
    if (problem !== null) return problem;
  }
  return null;
}

function checkRange(
  store: NodeStore,
  partition: PartitionId,
  first: number,
  end: number,
  order: KeyOrder,
): string | null {
  const [after, through] = (order === 'ascending' ? [first - 1, end - 1] : [end, first]).map(
    (index) => (index < 0 || index >= KEY_COUNT ? null : keyAt(index)),
  );
  const entries = store.entries(partition, after ?? null, 2 * KEY_COUNT, order, through);
  const found = new Map<RecordKey, string | null>(entries.map((e) => [e.key, textOf(e.record)]));
  for (let index = first; index < end; index++) {
    const text = found.get(keyAt(index)) ?? null;
    if (text !== 'CORRUPT' && text !== valueAt(index, 1)) {
      return `a listing ${text === null ? 'omits' : 'has an old value of'} ${keyAt(index)}`;
    }
    found.delete(keyAt(index));
  }
  return found.size === 0 ? null : 'a listing has a key that was never written';
}
