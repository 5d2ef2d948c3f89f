/**
 * The power fails at any moment: between two syncs, or while a store is opened or closed, also after
 * its process was killed. The disk then has what was synced, and perhaps more. A store must have everything that it called durable,
 * and must not claim to know what it may have forgotten.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Durability } from '../../../lib/core/config/durability.ts';
import { type NodeStore, openNodeStore } from '../../../workers/store/open-store.ts';
import { syncFile } from '../../../workers/system/sync-files.ts';
import { FsyncScheduler } from '../../../workers/wal/fsync-scheduler.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  textOf,
  untilDurable,
} from './store-fixture.ts';
import { type FolderImage, SyncedFiles, writeImage } from './synced-files.ts';

const p0 = partitionId(0);

const TURN_COUNT = 100;
const KEY_COUNT = 8;

/** The content of a disk after a power failure, and what the store had promised. */
interface Loss {
  readonly image: FolderImage;
  /** The store must have this state or a later one. */
  readonly durableIndex: number;
  readonly lastIndex: number;
  /** `null` while no store is open. */
  readonly incarnation: number | null;
}

/**
 * Uses a store, takes an image of its disk at many moments, and opens them all.
 *
 * @returns what is wrong with the first bad one; `null` if there is none
 */
export async function losePowerOften(
  t: Teardown,
  seed: number,
  durability: Durability,
  writesRuns: boolean,
): Promise<string | null> {
  const world = new World(t, seed, durability, writesRuns);
  for (let turn = 0; turn < TURN_COUNT; turn++) await world.act();
  return world.findProblem();
}

interface Teardown {
  teardown(work: () => void): void;
}

class World {
  private readonly t: Teardown;
  private readonly durability: Durability;
  private readonly writesRuns: boolean;
  private readonly random: Prng;
  private readonly folder: string;
  private readonly files: SyncedFiles;
  private readonly losses: Loss[] = [];
  private store: NodeStore | null = null;
  private readonly records = new Map<string, string>();
  /** The content of the store after each commit, and the number of the commit. */
  private readonly states = [{ content: '', commitNumber: 0 }];
  /** The last state that was durable when the last session ended. */
  private endedIndex = 0;
  private isWriting = false;
  /** A slow disk changes nothing here, so that a seed always does the same. */
  private readonly syncs = new FsyncScheduler(Number.POSITIVE_INFINITY);

  constructor(t: Teardown, seed: number, durability: Durability, writesRuns: boolean) {
    this.t = t;
    this.writesRuns = writesRuns;
    this.durability = durability;
    this.random = new Prng(seed);
    this.folder = temporaryFolder(t);
    this.files = new SyncedFiles(t, this.folder);
    // Opening, closing and new incarnations are rare and have several steps, so the power always
    // fails there.
    this.files.onSync = () => this.lose(this.isWriting ? 0.05 : 1);
    // What a store calls durable must not rest on a sync that is yet to begin.
    this.files.onBegin = () => this.lose(this.isWriting ? 0.05 : 0);
    t.teardown(() => this.store?.discard());
  }

  async act(): Promise<void> {
    const { random } = this;
    const isFirst = this.store === null;
    this.store ??= this.open(this.folder, 'boot-1');
    const action = random.int(20);
    if (action === 0) {
      this.store.close();
      this.store = null;
      this.endedIndex = this.states.length - 1;
    } else if (action === 1) {
      this.store.renewIncarnation(random.uint32());
    } else if (action === 2) {
      this.kill(this.store);
    } else {
      this.isWriting = true;
      // A thread with little to do syncs after its turns, in the background or itself.
      if (random.chance(0.5)) this.syncs.isBatching = true;
      this.write(this.store);
      if (random.chance(0.3)) this.write(this.store);
      this.syncs.run(random.chance(0.7));
      if (random.chance(0.3)) this.store.maintain(2);
      if (random.chance(0.3)) await untilDurable(this.store);
      this.isWriting = false;
    }
    // At the first write the file is no longer marked as closed, and nothing is synced yet.
    this.lose(isFirst ? 1 : 0.05);
  }

  /** Ends the process. The system still has what it wrote, and has synced no more of it. */
  private kill(store: NodeStore): void {
    const { files, folder } = this;
    this.endedIndex = this.durableIndex;
    const [synced, written] = [files.image(), files.image(() => true)];
    const { onSync } = files;
    files.onSync = () => {};
    // This changes files, as the end of a process does not. So they are put back.
    store.discard();
    this.store = null;
    writeImage(synced, folder);
    for (const [name, content] of written) {
      syncFile(path.join(folder, name));
      fs.writeFileSync(path.join(folder, name), content);
    }
    files.onSync = onSync;
  }

  private write(store: NodeStore): void {
    const key = `k${this.random.int(KEY_COUNT)}`;
    if (this.random.chance(0.2)) {
      store.remove(p0, keyOf(key));
      this.records.delete(key);
    } else {
      // Some records are long, because these have a table of their own.
      const length = this.random.chance(0.1) ? 3000 : this.random.int(500);
      const value = `${this.states.length} ${'x'.repeat(length)}`;
      store.put(p0, keyOf(key), bytesOf(value));
      this.records.set(key, value);
    }
    // During the commit the state may be on the disk, and nothing may rely on it.
    this.states.push({ content: describe(this.records), commitNumber: Number.POSITIVE_INFINITY });
    store.commit();
    this.states.at(-1)!.commitNumber = store.commitNumber;
  }

  /** The last state that no loss of power may take. */
  private get durableIndex(): number {
    const durableNumber = this.durability === 'full' ? (this.store?.durableNumber ?? 0) : 0;
    const index = this.states.findLastIndex(({ commitNumber }) => commitNumber <= durableNumber);
    return Math.max(index, this.endedIndex);
  }

  private lose(chance: number): void {
    if (!this.random.chance(chance)) return;
    this.losses.push({
      image: this.files.image(() => this.random.chance(0.3)),
      durableIndex: this.durableIndex,
      lastIndex: this.states.length - 1,
      incarnation: this.store?.incarnation ?? null,
    });
  }

  findProblem(): string | null {
    const folder = path.join(temporaryFolder(this.t), 'image');
    for (const [number, loss] of this.losses.entries()) {
      writeImage(loss.image, folder);
      const store = this.open(folder, 'boot-2');
      const problem = this.problemWith(store, loss);
      const { status, detail } = store.openReport;
      store.discard();
      if (problem !== null) return `loss ${number}, ${status}: ${detail}: ${problem}`;
    }
    return this.losses.length > 10 ? null : 'the power has hardly ever failed';
  }

  private problemWith(store: NodeStore, loss: Loss): string | null {
    const found = describe(
      store.entries(p0, null, KEY_COUNT).map(({ key, record }) => [key, textOf(record)]),
    );
    const possible = this.states.slice(loss.durableIndex, loss.lastIndex + 1);
    const index = possible.findLastIndex(({ content }) => content === found);
    if (index === -1) return 'something durable is missing';
    const hasForgotten = index < possible.length - 1;
    if (hasForgotten && store.incarnation === loss.incarnation) return 'dots are given again';
    const isAccused = !/created|opened|recovered/.test(store.openReport.status);
    return isAccused && this.durability === 'full' ? 'a sound store is accused' : null;
  }

  private open(folder: string, bootId: string): NodeStore {
    const { durability, writesRuns, syncs } = this;
    const change = { durability, writesRuns, syncs, bootId };
    return openNodeStore(storeOptions(path.join(folder, 'a.db'), change));
  }
}

function describe(records: Iterable<readonly [key: string, value: string | null]>): string {
  return [...records]
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join();
}
