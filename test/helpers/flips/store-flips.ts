/**
 * Corrupts the files of single stores. Afterwards, either every value that a store returns must be
 * correct, or the store must report the corruption through its open status, a record marked as
 * corrupt, or an error.
 *
 * The turns of the crash test fill a store, and its files are periodically copied as a killed
 * process would leave them. Each corruption is applied to a copy of one of these images.
 */
import fs from 'node:fs';
import path from 'node:path';
import { binaryStringOf } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { coversKey, filledMarkOf, readGaps } from '../../../lib/core/store/gaps.ts';
import { type SpaceName, spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import type { PartitionStore, StoreEntry } from '../../../lib/core/store/partition-store.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { crashLimits, type TurnPut, turnAt } from '../crash/store-crash-turns.ts';
import { copyStoreFiles, spaceOf, storeOptions } from '../store/store-fixture.ts';
import { type DamageKind, damage, filesOf } from './damage.ts';

/** The number of corruptions with each outcome. A `harmless` corruption had no visible effect. */
export interface FlipCounts {
  detected: number;
  harmless: number;
  /**
   * Descriptions of the corruptions that silently produced a wrong value or could not be repaired.
   */
  readonly wrong: string[];
  /**
   * The number of detected corruptions after which rewriting the missing records restored the
   * store.
   */
  repaired: number;
}

export function noFlips(): FlipCounts {
  return { detected: 0, harmless: 0, wrong: [], repaired: 0 };
}

const TURN_COUNT = 480;
const IMAGE_COUNT = 12;
/** A corrupt store may fail several times before its file is salvaged. */
const REPAIR_ATTEMPT_COUNT = 4;

/** The keys of the metadata rows that salvage adds. */
const SALVAGE_METADATA = /^(gap:|filled-|salvage$|behind$)/;

type Place = Pick<TurnPut, 'space' | 'partition' | 'key'>;

/** A snapshot of a store's files, with the contents that they should have. */
interface Image {
  readonly file: string;
  /** The newest record of each key, or `null` if the key was removed. */
  readonly newest: ReadonlyMap<string, string | null>;
  /** Every record that was ever written. */
  readonly history: ReadonlySet<string>;
}

/** Corrupts one store at a time, in a dedicated directory. */
export class StoreFlips {
  private readonly folder: string;
  private readonly seed: number;
  private readonly random: Prng;
  private readonly images: Image[] = [];
  private readonly places = new Map<string, Place>();

  constructor(folder: string, seed: number) {
    this.folder = folder;
    this.seed = seed;
    this.random = new Prng(seed).split('store flips');
    this.fillImages();
  }

  /** Corrupts a copy of a random image, and counts the outcome. */
  run(kind: DamageKind, counts: FlipCounts): void {
    const image = this.random.pick(this.images);
    const file = path.join(this.folder, 'damaged.db');
    for (const name of fs.readdirSync(this.folder)) {
      if (name.startsWith('damaged.db')) fs.rmSync(path.join(this.folder, name));
    }
    copyStoreFiles(image.file, file);
    const { text } = damage(filesOf(file), kind, this.random);
    const trial = new Trial(file, image, this.places);
    const problem = trial.run();
    if (problem !== null) counts.wrong.push(`${text}, image ${image.file}: ${problem}`);
    else if (!trial.isDetected) counts.harmless++;
    else {
      counts.detected++;
      if (trial.repair()) counts.repaired++;
      else counts.wrong.push(`${text}, image ${image.file}: cannot be repaired`);
    }
  }

  private fillImages(): void {
    const file = path.join(this.folder, 'source.db');
    const newest = new Map<string, string | null>();
    const history = new Set<string>();
    let store = open(file);
    for (let number = 0; number < TURN_COUNT; number++) {
      for (const put of turnAt(this.seed, number).puts) {
        const name = nameOf(put);
        this.places.set(name, put);
        apply(store, put);
        newest.set(name, textOf(put.record));
        history.add(`${name}=${textOf(put.record)}`);
      }
      store.commit();
      for (let left = this.random.int(4); left > 0; left--) store.maintain(this.random.int(8) + 1);
      if ((number + 1) % (TURN_COUNT / IMAGE_COUNT) !== 0) continue;
      const ending = this.random.pick(['busy', 'idle', 'discarded', 'closed'] as const);
      if (ending === 'idle') while (store.maintain(100));
      // SQLite checkpoints its WAL into the database whenever the last connection closes.
      if (ending === 'discarded') store.discard();
      if (ending === 'closed') store.close();
      const image = path.join(this.folder, `image-${number + 1}-${ending}.db`);
      copyStoreFiles(file, image);
      this.images.push({ file: image, newest: new Map(newest), history: new Set(history) });
      if (ending === 'discarded' || ending === 'closed') store = open(file);
    }
    store.close();
  }
}

/** Checks and repairs one corrupted store. */
class Trial {
  /** True if the store has reported the corruption. */
  isDetected = false;
  private readonly file: string;
  private readonly image: Image;
  private readonly places: ReadonlyMap<string, Place>;

  constructor(file: string, image: Image, places: ReadonlyMap<string, Place>) {
    this.file = file;
    this.image = image;
    this.places = places;
  }

  /** Opens the store and reads all of it. Returns a description of a wrong value, or `null`. */
  run(): string | null {
    return this.attempt(false) ?? null;
  }

  /**
   * Returns a description of a wrong value, or `null` if there is none or the store failed with an
   * error that reports the corruption.
   */
  private attempt(isSuspect: boolean): string | null {
    let store: NodeStore | null = null;
    try {
      store = open(this.file, isSuspect);
      const problem = this.read(store);
      store.discard();
      return problem;
    } catch (error) {
      store?.discard();
      if (!isRingletError(error)) return `threw ${error}`;
      this.isDetected = true;
      // A store that has failed is reopened as suspect, as a node would do.
      return error.code === 'RINGLET_STORE_FAILED' && !isSuspect ? this.attempt(true) : null;
    }
  }

  private read(store: NodeStore): string | null {
    const isReported = !['opened', 'recovered'].includes(store.openReport.status);
    const silent: string[] = [];
    for (const [name, place] of this.places) {
      const found = contentOf(spaceOf(store, place.space).get(place.partition, place.key));
      if (found === 'damaged' || found === (this.image.newest.get(name) ?? null)) continue;
      if (found !== null && !this.image.history.has(`${name}=${found}`)) {
        return `${name} has a value that was never written`;
      }
      if (found !== null && !isReported)
        return `${name} has a stale value from turn ${turnOf(found)}`;
      if (
        store.openReport.status === 'salvaged' &&
        place.space === 'records' &&
        !isInGap(store, place)
      )
        return `${name} is missing or stale outside the gaps`;
      silent.push(name);
    }
    for (const [space, { partition, key, record }] of allEntries(store)) {
      const name = nameOf({ space, partition, key });
      const found = contentOf(record);
      if (space === 'notes' && isReported && SALVAGE_METADATA.test(key)) continue;
      if (found !== 'damaged' && !this.image.history.has(`${name}=${found}`)) {
        return `${name}, which was never written, is listed`;
      }
    }
    const isDamaged = store.stats().corruptCount > 0;
    if (silent.length > 0 && !isReported) return `${silent} are missing`;
    this.isDetected ||= isReported || isDamaged;
    return null;
  }

  /**
   * Rewrites the missing records, as other replicas would. Returns `false` if the store is still
   * incomplete.
   */
  repair(): boolean {
    for (let attempt = 0; attempt < REPAIR_ATTEMPT_COUNT; attempt++) {
      try {
        this.rewrite(attempt > 0);
        // Overwriting a row with a corrupt key can remove another long record from the index. The
        // next attempt restores that record.
        if (this.isWhole()) return true;
      } catch (error) {
        if (!isRingletError(error)) throw error;
        // Only an operator may decide to delete the file, so the test takes that role.
        if (error.code !== 'RINGLET_STORE_FAILED') fs.rmSync(this.file, { force: true });
      }
    }
    return false;
  }

  private rewrite(isSuspect: boolean): void {
    const store = open(this.file, isSuspect);
    try {
      for (const [space, { partition, key }] of [...allEntries(store)]) {
        const isKnown = this.places.has(nameOf({ space, partition, key }));
        if (!isKnown) spaceOf(store, space).remove(partition, key);
      }
      for (const [name, place] of this.places) {
        const newest = this.image.newest.get(name) ?? null;
        const found = contentOf(spaceOf(store, place.space).get(place.partition, place.key));
        const record = newest === null ? null : Buffer.from(newest, 'latin1');
        if (found !== newest) apply(store, { ...place, record });
      }
      store.close();
    } catch (error) {
      store.discard();
      throw error;
    }
  }

  private isWhole(): boolean {
    const store = open(this.file);
    const found = new Map(
      [...allEntries(store)].map(([space, entry]) => [
        nameOf({ space, ...entry }),
        contentOf(entry.record),
      ]),
    );
    const expected = [...this.image.newest].filter(([, record]) => record !== null);
    store.discard();
    return (
      store.openReport.status === 'opened' &&
      found.size === expected.length &&
      expected.every(([name, record]) => found.get(name) === record)
    );
  }
}

function open(file: string, isSuspect = false): NodeStore {
  // With these options, the high-water mark is updated before each commit returns.
  return openNodeStore(
    storeOptions(file, { durability: 'normal', limits: crashLimits, isSuspect }),
  );
}

function isInGap({ notes }: NodeStore, { partition, key }: Place): boolean {
  return readGaps(notes).some(
    (gap) =>
      gap.partition === partition &&
      coversKey(gap, key) &&
      notes.get(partition, filledMarkOf(gap, key)) === null,
  );
}

function apply(store: PartitionStore, { space, partition, key, record }: TurnPut): void {
  if (record === null) spaceOf(store, space).remove(partition, key);
  else spaceOf(store, space).put(partition, key, record);
}

function nameOf({ space, partition, key }: Place): string {
  return `${space}/${partition}/${key}`;
}

function textOf(record: Uint8Array | null): string | null {
  return record === null ? null : binaryStringOf(record);
}

function contentOf(record: ReturnType<PartitionStore['get']>): string | null {
  return typeof record === 'symbol' ? 'damaged' : textOf(record);
}

/** Returns the number of the crash test turn that wrote a record. */
function turnOf(record: string): number {
  return Buffer.from(record, 'latin1').readUInt32BE(0);
}

type PlacedEntry = StoreEntry & Pick<Place, 'partition'>;

/** Yields all rows of a store. */
function* allEntries(store: PartitionStore): Generator<[SpaceName, PlacedEntry]> {
  for (const name of spaceNames) {
    const space = spaceOf(store, name);
    for (let partition = space.nextPartition(null); partition !== null; ) {
      for (let page = space.entries(partition, null, 50); page.length > 0; ) {
        for (const entry of page) yield [name, { ...entry, partition }];
        page = space.entries(partition, page.at(-1)!.key, 50);
      }
      partition = space.nextPartition(partition);
    }
  }
}
