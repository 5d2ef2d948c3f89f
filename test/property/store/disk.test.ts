/**
 * Compares the simulated disk with a model that keeps a snapshot of each commit, under random
 * writes, fsyncs, crashes, data loss and restores. A store that loses a durable commit must not
 * keep its incarnation.
 */
import { fc, testProp } from '@fast-check/ava';
import type { ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Durability } from '../../../lib/core/config/durability.ts';
import { type SpaceName, spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import type { DiskImage, SimulatedDisk } from '../../../lib/simulator/shared/disk/disk.ts';
import type { SimulatedStore } from '../../../lib/simulator/shared/disk/simulated-store.ts';
import { createDisk, openDisk, Syncs } from '../../helpers/store/disk-fixture.ts';
import { bytesOf, keyOf, partitionId, spaceOf, textOf } from '../../helpers/store/store-fixture.ts';
import '../../helpers/runner/same-cases.ts';

/** Values by space, partition and key. */
type Content = ReadonlyMap<string, string>;

/** Everything after each commit since the store was created; the first is the empty store. */
type History = readonly Content[];

const EMPTY: History = [new Map()];

class Model {
  private readonly t: ExecutionContext;
  private readonly disk: SimulatedDisk;
  private readonly random: Prng;
  private store: SimulatedStore | null = null;
  private syncs = new Syncs();
  private boot = 1;
  private history: History = EMPTY;
  private uncommitted: Content = EMPTY[0]!;
  private image: DiskImage;
  private imageHistory: History = EMPTY;
  /**
   * The loss since the store was last open. After a power loss, the high-water mark can lag and
   * miss further damage.
   */
  private loss: 'none' | 'power' | 'damage' = 'none';
  /** The last commit that was reported as durable, for each incarnation. */
  private readonly promised = new Map<number, number>();

  constructor(t: ExecutionContext, durability: Durability, seed: number) {
    this.t = t;
    this.disk = createDisk(durability);
    this.random = new Prng(seed);
    this.image = this.disk.takeImage();
  }

  run(step: Step): void {
    if (this.store === null) this.whenClosed(step.kind);
    else this.whenOpen(this.store, step);
    this.check();
  }

  private whenOpen(store: SimulatedStore, { kind, space, partition, key, value }: Step): void {
    const name = `${space}/${partition}/${key}`;
    switch (kind) {
      case 'put':
        spaceOf(store, space).put(partition, key, bytesOf(value));
        this.uncommitted = new Map(this.uncommitted).set(name, value);
        break;
      case 'remove':
        spaceOf(store, space).remove(partition, key);
        if (this.uncommitted.has(name)) {
          this.uncommitted = new Map([...this.uncommitted].filter(([other]) => other !== name));
        }
        break;
      case 'commit':
        store.commit();
        this.commit();
        break;
      case 'sync':
        this.syncs.end();
        break;
      case 'kill':
      case 'lose power':
        store.discard();
        this.store = null;
        if (kind === 'lose power') this.losePower();
        break;
      case 'close':
        store.close();
        this.commit();
        this.store = null;
        break;
      case 'take an image':
        store.commit();
        this.commit();
        this.image = this.disk.takeImage();
        this.imageHistory = this.history;
        break;
    }
  }

  private commit(): void {
    if (this.uncommitted !== this.history.at(-1))
      this.history = [...this.history, this.uncommitted];
  }

  private whenClosed(kind: Kind): void {
    switch (kind) {
      case 'open':
        this.open();
        break;
      case 'sync':
        this.syncs.end();
        break;
      case 'lose power':
        this.losePower();
        break;
      case 'cut':
        if (this.loss === 'power') break;
        this.loss = 'damage';
        this.lose(this.disk.rotJournal(this.random, 'cut'));
        break;
      case 'wipe':
        this.disk.wipe();
        this.history = EMPTY;
        this.promised.clear();
        break;
      case 'put it back':
        this.disk.putBack(this.image);
        this.history = this.imageHistory;
        this.promised.clear();
        break;
      case 'put its file back':
        if (this.loss === 'power') break;
        this.loss = 'damage';
        this.disk.putBack(this.image, 'file');
        this.history = this.imageHistory;
        break;
    }
  }

  private open(): void {
    this.syncs = new Syncs();
    const { start: startSync } = this.syncs;
    this.store = openDisk(this.disk, { bootId: `boot ${this.boot}`, startSync });
    this.uncommitted = this.history.at(-1)!;
    this.loss = 'none';
    const promised = this.promised.get(this.store.incarnation) ?? 0;
    this.t.true(promised <= this.store.commitNumber, 'it forgot a promise');
  }

  private losePower(): void {
    if (this.loss === 'damage') return;
    this.loss = 'power';
    this.boot++;
    const { durableCount } = this.disk;
    this.lose(this.disk.losePower(this.random));
    this.t.true(this.history.length - 1 >= durableCount);
  }

  private lose(count: number): void {
    this.history = this.history.slice(0, this.history.length - count);
  }

  private check(): void {
    const { store, disk, t } = this;
    t.is(disk.commitCount, this.history.length - 1);
    t.true(disk.durableCount <= disk.commitCount);
    if (store === null) return;
    t.is(store.commitNumber, this.history.length - 1);
    this.promised.set(store.incarnation, store.durableNumber);
    t.deepEqual(contentOf(store), [...this.uncommitted].sort());
  }
}

/** Everything in a store, in order. */
function contentOf(store: SimulatedStore): [string, string | null][] {
  const notes = [partitionId(0), partitionId(3)].flatMap((partition) =>
    store.notes.entries(partition, null, 10).map((entry) => ({ partition, ...entry })),
  );
  const spaces = { records: store.all(), hints: store.allHints(), notes };
  return spaceNames
    .flatMap((space) =>
      [...spaces[space]].map(({ partition, key, record }): [string, string | null] => [
        `${space}/${partition}/${key}`,
        textOf(record),
      ]),
    )
    .sort();
}

const kinds = [
  'put',
  'remove',
  'commit',
  'sync',
  'open',
  'kill',
  'close',
  'lose power',
  'cut',
  'wipe',
  'take an image',
  'put it back',
  'put its file back',
] as const;
type Kind = (typeof kinds)[number];

const step = fc.record({
  kind: fc.oneof(
    { weight: 5, arbitrary: fc.constantFrom<Kind>('put', 'put', 'remove', 'commit') },
    { weight: 2, arbitrary: fc.constantFrom<Kind>('open', 'sync') },
    { weight: 2, arbitrary: fc.constantFrom<Kind>(...kinds) },
  ),
  space: fc.constantFrom<SpaceName>('records', 'records', 'hints', 'notes'),
  partition: fc.constantFrom(partitionId(0), partitionId(3)),
  key: fc.constantFrom('a', 'b', 'c').map(keyOf),
  value: fc.string({ minLength: 1, maxLength: 3 }),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

for (const durability of ['full', 'normal'] as const) {
  testProp(
    `a simulated disk holds a prefix of its commits after random crashes and restores (durability ${durability})`,
    [fc.nat(), fc.array(step, { minLength: 30, maxLength: 150 })],
    (t, seed, steps) => {
      const model = new Model(t, durability, seed);
      for (const next of steps) model.run(next);
    },
    { numRuns: 100 },
  );
}
