/**
 * Simulates power loss at any moment: between two fsyncs, or while a store opens or closes,
 * including after its process was killed. The disk then holds what was fsynced, and possibly more.
 *
 * A store must then open without peers, contain every commit that it reported as durable, and start
 * a new incarnation if it may have lost a write.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Durability } from '../../../lib/core/config/durability.ts';
import {
  type NodeStore,
  type NodeStoreOptions,
  openNodeStore,
  openStoreSteps,
} from '../../../workers/storage/store/open-store.ts';
import { Disk } from '../../../workers/storage/wal/disk.ts';
import { runInBackground } from '../../../workers/storage/wal/disk-steps.ts';
import { FsyncScheduler } from '../../../workers/storage/wal/fsync-scheduler.ts';
import { syncFile } from '../../../workers/system/sync-files.ts';
import { IdleClock } from './idle-clock.ts';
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
/** A run with idle periods or quick closes is shorter, because each has many power losses. */
const SHORT_TURN_COUNT = 30;
const KEY_COUNT = 8;

/** The contents of a disk after a power loss, and what the store had guaranteed at that time. */
interface Loss {
  readonly image: FolderImage;
  /** The index of the oldest state that the recovered store may have. */
  readonly durableIndex: number;
  readonly lastIndex: number;
  /** The store's incarnation, or `null` if no store was open. */
  readonly incarnation: number | null;
}

/**
 * Exercises a store, takes images of its disk at many points, and recovers from each image.
 * @returns the problem with the first bad image, or `null` if there is none
 */
export async function losePowerOften(
  t: Teardown,
  seed: number,
  durability: Durability,
  hasIdlePeriods = false,
  closesQuickly = false,
): Promise<string | null> {
  const world = new World(t, seed, durability);
  for (
    let turn = 0;
    turn < (hasIdlePeriods || closesQuickly ? SHORT_TURN_COUNT : TURN_COUNT);
    turn++
  ) {
    await world.act();
    if (hasIdlePeriods && turn % 5 === 4) await world.idle();
    if (closesQuickly && turn % 7 === 6) world.closeQuickly();
  }
  return world.findProblem();
}

interface Teardown {
  teardown(work: () => void): void;
}

class World {
  private readonly t: Teardown;
  private readonly durability: Durability;
  private readonly random: Prng;
  private readonly folder: string;
  private readonly files: SyncedFiles;
  private readonly losses: Loss[] = [];
  private store: NodeStore | null = null;
  private readonly records = new Map<string, string>();
  /** The contents of the store after each commit, with the commit's number. */
  private readonly states = [{ content: '', commitNumber: 0 }];
  /** The index of the last state that was durable when the store was last closed or killed. */
  private endedIndex = 0;
  private isWriting = false;
  private readonly clock = new IdleClock();
  /** The scheduler ignores the real disk's speed, so that a seed always produces the same run. */
  private readonly fsyncScheduler = new FsyncScheduler(Number.POSITIVE_INFINITY);

  constructor(t: Teardown, seed: number, durability: Durability) {
    this.t = t;
    this.durability = durability;
    this.random = new Prng(seed);
    this.folder = temporaryFolder(t);
    this.files = new SyncedFiles(t, this.folder);
    // Opening, closing and changing the incarnation are rare multi-step operations, so each of
    // their fsyncs gets a power loss.
    this.files.onSync = () => this.lose(this.isWriting ? 0.05 : 1);
    // A commit that is reported as durable must not depend on an fsync that has not started yet.
    this.files.onBegin = () => this.lose(this.isWriting ? 0.05 : 0);
    t.teardown(() => this.store?.discard());
  }

  async act(): Promise<void> {
    const { random } = this;
    const isFirst = this.store === null;
    this.store ??= await this.open();
    const action = random.int(20);
    if (action === 0) {
      this.store.close();
      this.store = null;
      this.endedIndex = this.states.length - 1;
    } else if (action === 1) {
      this.store.renewIncarnation(random.uint32());
    } else if (action === 2) {
      this.kill(this.store);
    } else if (action === 3) {
      await runInBackground(this.store.discardSteps(), new Disk());
      this.endedIndex = this.durableIndex;
      this.store = null;
      this.lose(1);
    } else {
      this.isWriting = true;
      // A lightly loaded thread defers its fsyncs until after its turns, and runs them inline or in
      // the background.
      if (random.chance(0.5)) this.fsyncScheduler.isBatching = true;
      this.write(this.store);
      if (random.chance(0.3)) this.write(this.store);
      this.fsyncScheduler.run(random.chance(0.7));
      if (random.chance(0.3)) this.store.maintain(2);
      if (random.chance(0.3)) await untilDurable(this.store);
      this.isWriting = false;
    }
    // After the first write, the file is no longer marked as cleanly closed but nothing is fsynced
    // yet, so this case is always tested.
    this.lose(isFirst ? 1 : 0.05);
  }

  /** Closes the store without a flush, while its last commit has not been fsynced. */
  closeQuickly(): void {
    const { store } = this;
    if (store === null) return;
    store.isPatient = true;
    this.write(store);
    store.close(false);
    this.store = null;
    this.endedIndex = this.states.length - 1;
    this.lose(1);
  }

  /** Lets an idle period pass, with power losses and a few writes between the cleanup's steps. */
  async idle(): Promise<void> {
    const { store, random } = this;
    if (store === null) return;
    if (random.chance(0.5)) store.workInBackground!(() => {});
    await this.clock.pass(store, 1, () => {
      if (random.chance(0.05)) this.write(store);
      this.lose(0.5);
    });
    this.lose(1);
  }

  /** Simulates a killed process: the page cache keeps its writes, but nothing more is fsynced. */
  private kill(store: NodeStore): void {
    const { files, folder } = this;
    this.endedIndex = this.durableIndex;
    const [synced, written] = [files.image(), files.image(() => true)];
    const { onSync } = files;
    files.onSync = () => {};
    // `discard` modifies the files, which a real kill would not, so they are restored afterwards.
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
      // Some records are large, because large records are stored in a separate table.
      const length = this.random.chance(0.1) ? 3000 : this.random.int(500);
      const value = `${this.states.length} ${'x'.repeat(length)}`;
      store.put(p0, keyOf(key), bytesOf(value));
      this.records.set(key, value);
    }
    // During the commit, the new state may already be on disk, but it does not count as durable
    // yet.
    this.states.push({ content: describe(this.records), commitNumber: Number.POSITIVE_INFINITY });
    store.commit();
    this.states.at(-1)!.commitNumber = store.commitNumber;
  }

  /** The index of the latest state that must survive a power loss. */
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
      const store = openNodeStore({ ...this.optionsOf(folder, 'boot-2'), hasPeers: false });
      const problem = this.problemWith(store, loss);
      const { status, detail } = store.openReport;
      store.discard();
      if (problem !== null) return `loss ${number}, ${status}: ${detail}: ${problem}`;
    }
    return this.losses.length > 10 ? null : 'too few power losses were injected';
  }

  private problemWith(store: NodeStore, loss: Loss): string | null {
    const found = describe(
      store.entries(p0, null, KEY_COUNT).map(({ key, record }) => [key, textOf(record)]),
    );
    const possible = this.states.slice(loss.durableIndex, loss.lastIndex + 1);
    const index = possible.findLastIndex(({ content }) => content === found);
    if (index === -1) return 'a durable commit was lost';
    const hasForgotten = index < possible.length - 1;
    if (hasForgotten && store.incarnation === loss.incarnation)
      return 'the store lost commits but kept its incarnation, so it would reuse versions';
    const isAccused = !/created|opened|recovered/.test(store.openReport.status);
    return isAccused && this.durability === 'full'
      ? 'an intact store was reported as corrupt or rolled back'
      : null;
  }

  private async open(): Promise<NodeStore> {
    const options = this.optionsOf(this.folder, 'boot-1');
    if (this.random.chance(0.5)) return openNodeStore(options);
    return runInBackground(openStoreSteps(options), new Disk());
  }

  private optionsOf(folder: string, bootId: string): NodeStoreOptions {
    const { durability, fsyncScheduler } = this;
    const change = { durability, fsyncScheduler, bootId, ...this.clock.options };
    return storeOptions(path.join(folder, 'a.db'), change);
  }
}

function describe(records: Iterable<readonly [key: string, value: string | null]>): string {
  return [...records]
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join();
}
