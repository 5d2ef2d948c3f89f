/**
 * Compares the simulated disk with real files. After the same commits, crashes, corruption and
 * restores, both stores must open with the same report and records. The test mirrors each random
 * loss of the simulated disk in the real files.
 */
import fs from 'node:fs';
import path from 'node:path';
import { fc, testProp } from '@fast-check/ava';
import test, { type ExecutionContext } from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import { defaultLimits } from '../../lib/core/config/limits.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import { spaceNames } from '../../lib/core/store/keyspace-id.ts';
import type { HighWaterMark, OpenReport } from '../../lib/core/store/opening.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';
import type { DiskImage, SimulatedDisk } from '../../lib/simulator/shared/disk/disk.ts';
import type { SimulatedStore } from '../../lib/simulator/shared/disk/simulated-store.ts';
import { HighWaterMarkFile } from '../../workers/storage/store/high-water-mark.ts';
import { type NodeStore, openNodeStore } from '../../workers/storage/store/open-store.ts';
import { logSuffixes } from '../../workers/storage/wal/file-names.ts';
import { createDisk, openDisk, Syncs } from '../helpers/store/disk-fixture.ts';
import {
  bytesOf,
  copyStoreFiles,
  cutLogs,
  damageText,
  keyOf,
  partitionId,
  spaceOf,
  storeOptions,
  temporaryFolder,
  textOf,
} from '../helpers/store/store-fixture.ts';
import '../helpers/runner/same-cases.ts';

const p0 = partitionId(0);

/** The possible steps. A step that is impossible at its time is left out. */
const steps = [
  'open',
  'open after an error',
  'commit',
  'commit and die before the sync',
  'allow a loss',
  'kill',
  'close',
  'lose power',
  'cut the journal',
  'damage a commit',
  'damage the file',
  'wipe',
  'wipe the file',
  'wipe the mark',
  'take an image',
  'put it back',
  'put its file back',
  'put a file of another node there',
] as const;
type Step = (typeof steps)[number];

interface Settings {
  readonly durability: 'full' | 'normal';
  readonly hasPeers: boolean;
  readonly seed: number;
}

// --- Both stores
// -----------------------------------------------------------------------------------

/** The result of an opening. */
interface Finding {
  readonly status: string;
  readonly detail: string;
  readonly incarnation: number | null;
  readonly records: readonly string[];
}

/** Opens a store, and describes its state or the error if opening fails. */
function findingOf(open: () => PartitionStore & { readonly openReport: OpenReport }): Finding {
  try {
    const store = open();
    const { status, detail } = store.openReport;
    return {
      status,
      detail: status === 'quarantined' ? '' : detail, // It has names of files.
      incarnation: store.incarnation,
      records: spaceNames.flatMap((name) =>
        spaceOf(store, name)
          .entries(p0, null, 1000)
          .map(({ key, record }) => `${name} ${key} ${textOf(record)}`),
      ),
    };
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return { status: error.code, detail: '', incarnation: null, records: [] };
  }
}

/** Each commit writes a key of its own and one that all share, and replaces a hint. */
function commit(store: PartitionStore, number: number): void {
  for (const key of [`k${number}`, 'shared']) store.put(p0, keyOf(key), bytesOf(valueAt(number)));
  store.hints.remove(p0, keyOf(`h${number - 1}`));
  store.hints.put(p0, keyOf(`h${number}`), bytesOf(valueAt(number)));
  store.commit();
}

/** A text that is easy to find in a file. */
function valueAt(number: number): string {
  return `<value ${number}>`;
}

// --- The simulated one
// -------------------------------------------------------------------------------

class SimulatedSide {
  store: SimulatedStore | null = null;
  readonly disk: SimulatedDisk;
  private readonly hasPeers: boolean;
  private incarnationCount = 0;
  private syncs = new Syncs();
  private image: DiskImage;

  constructor({ durability, hasPeers }: Settings) {
    this.disk = createDisk(durability);
    this.hasPeers = hasPeers;
    this.image = this.disk.takeImage();
  }

  open(bootId: string, isSuspect: boolean): Finding {
    this.syncs = new Syncs();
    return findingOf(() => {
      this.store = this.disk.open({
        createIncarnation: () => ++this.incarnationCount,
        hasPeers: this.hasPeers,
        bootId,
        isSuspect,
        startSync: this.syncs.start,
      });
      return this.store;
    });
  }

  sync(): void {
    this.syncs.endAll();
  }

  kill(): void {
    this.store!.discard();
    this.store = null;
  }

  close(): void {
    this.store!.close();
    this.store = null;
  }

  takeImage(): void {
    this.image = this.disk.takeImage();
  }

  putBack(what: 'directory' | 'file'): void {
    this.disk.putBack(this.image, what);
  }

  putForeign(): void {
    const other = createDisk('full', 'b');
    openDisk(other).close();
    this.disk.putBack(other.takeImage());
  }

  /** @returns the number of the commit that was hit */
  damageCommit(random: Prng): number | undefined {
    const before = this.numbers();
    this.disk.rotJournal(random, 'hole');
    const left = this.numbers();
    return before.find((number) => !left.includes(number));
  }

  private numbers(): number[] {
    const records = this.disk.takeImage().file?.tables.records.all() ?? [];
    return [...records].flatMap(({ key }) => (key === 'shared' ? [] : [Number(key.slice(1))]));
  }

  get mark(): HighWaterMark | null {
    return this.disk.takeImage().mark;
  }

  get lastNumber(): number {
    return this.disk.commitCount;
  }
}

// --- The real one
// ------------------------------------------------------------------------------------

class RealSide {
  store: NodeStore | null = null;
  private readonly settings: Settings;
  private readonly folder: string;
  private incarnationCount = 0;
  private readonly image: string;
  private file: string;
  private fileCount = 0;

  constructor(t: ExecutionContext, settings: Settings) {
    this.settings = settings;
    this.folder = temporaryFolder(t);
    this.file = path.join(this.folder, 'a.db');
    this.image = path.join(this.folder, 'image.db');
  }

  open(bootId: string, isSuspect: boolean): Finding {
    const { durability, hasPeers } = this.settings;
    const createIncarnation = () => ++this.incarnationCount;
    const limits = defaultLimits;
    const options = { durability, hasPeers, bootId, isSuspect, createIncarnation, limits };
    return findingOf(() => {
      this.store = openNodeStore(storeOptions(this.file, options));
      return this.store;
    });
  }

  async sync(): Promise<void> {
    const store = this.store!;
    while (store.durableNumber < store.commitNumber) {
      await new Promise<void>((resolve, reject) => {
        store.onDurable = (error) => (error === null ? resolve() : reject(error));
      });
    }
  }

  /** Continues with a copy of the files as a killed process would leave them. */
  kill(): void {
    const copy = path.join(this.folder, `${++this.fileCount}.db`);
    copyStoreFiles(this.file, copy);
    this.store!.discard();
    this.store = null;
    this.file = copy;
  }

  close(): void {
    this.store!.close();
    this.store = null;
  }

  cut(lastNumber: number): void {
    cutLogs(this.file, lastNumber);
  }

  replaceMark(mark: HighWaterMark | null): void {
    this.remove('.mark');
    if (mark === null) return;
    const file = new HighWaterMarkFile(`${this.file}.mark`);
    file.write(mark);
    file.close();
  }

  damageCommit(number: number): void {
    damageText(this.file, valueAt(number));
  }

  damageFile(): void {
    if (!fs.existsSync(this.file)) return;
    const bytes = fs.readFileSync(this.file);
    fs.writeFileSync(this.file, bytes.fill(0));
    fs.rmSync(`${this.file}-wal`, { force: true });
  }

  wipe(what: 'directory' | 'file' | 'mark'): void {
    if (what !== 'mark') this.remove('', '-wal', ...logSuffixes);
    if (what !== 'file') this.remove('.mark');
  }

  private remove(...suffixes: string[]): void {
    for (const suffix of suffixes) fs.rmSync(this.file + suffix, { force: true });
  }

  takeImage(): void {
    copyStoreFiles(this.file, this.image);
  }

  putBack(what: 'directory' | 'file'): void {
    const mark = `${this.file}.mark`;
    const kept = what === 'file' && fs.existsSync(mark) ? fs.readFileSync(mark) : null;
    copyStoreFiles(this.image, this.file);
    if (what === 'file') this.remove('.mark');
    if (kept !== null) fs.writeFileSync(mark, kept);
  }

  putForeign(): void {
    const other = path.join(this.folder, `${++this.fileCount}.db`);
    openNodeStore(storeOptions(other, { nodeId: 'b' })).close();
    copyStoreFiles(other, this.file);
  }
}

// --- The comparison
// ----------------------------------------------------------------------------------

class Story {
  /** The status of each open, or its error code if it failed. */
  readonly statuses: string[] = [];
  private readonly t: ExecutionContext;
  private readonly simulated: SimulatedSide;
  private readonly real: RealSide;
  private readonly random: Prng;
  private readonly told: Step[] = [];
  private boot = 1;
  private commitCount = 0;

  constructor(t: ExecutionContext, settings: Settings) {
    this.t = t;
    this.simulated = new SimulatedSide(settings);
    this.real = new RealSide(t, settings);
    this.random = new Prng(settings.seed);
  }

  async tell(step: Step): Promise<void> {
    this.told.push(step);
    if (step === 'take an image') this.both((side) => side.takeImage());
    else if (this.simulated.store === null) this.tellClosed(step);
    else await this.tellOpen(step);
  }

  end(): void {
    this.both((side) => side.store?.discard());
  }

  private both(work: (side: SimulatedSide | RealSide) => void): void {
    work(this.simulated);
    work(this.real);
  }

  private async tellOpen(step: Step): Promise<void> {
    if (step === 'close') this.both((side) => side.close());
    if (step === 'kill') this.both((side) => side.kill());
    if (step === 'allow a loss') this.both((side) => side.store!.allowLoss());
    if (step !== 'commit' && step !== 'commit and die before the sync') return;
    const number = ++this.commitCount;
    this.both((side) => commit(side.store!, number));
    if (step === 'commit') {
      this.simulated.sync();
      await this.real.sync();
    } else {
      this.both((side) => side.kill());
    }
  }

  private tellClosed(step: Step): void {
    switch (step) {
      case 'open':
        return this.open(false);
      case 'open after an error':
        return this.open(true);
      case 'lose power':
        return this.losePower();
      case 'cut the journal':
        this.cut((disk) => disk.rotJournal(this.random, 'cut'));
        return;
      case 'damage a commit':
        return this.damageCommit();
      case 'damage the file':
        this.simulated.disk.rotMeta();
        return this.real.damageFile();
      case 'wipe':
        return this.wipe('directory');
      case 'wipe the file':
        return this.wipe('file');
      case 'wipe the mark':
        return this.wipe('mark');
      case 'put it back':
        return this.both((side) => side.putBack('directory'));
      case 'put its file back':
        return this.both((side) => side.putBack('file'));
      case 'put a file of another node there':
        return this.both((side) => side.putForeign());
    }
  }

  private open(isSuspect: boolean): void {
    const found = this.real.open(`boot-${this.boot}`, isSuspect);
    const simulated = this.simulated.open(`boot-${this.boot}`, isSuspect);
    this.t.deepEqual(simulated, found, this.told.join(', '));
    this.statuses.push(found.status);
  }

  private losePower(): void {
    this.boot++;
    this.cut((disk) => disk.losePower(this.random));
    this.real.replaceMark(this.simulated.mark);
  }

  private cut(breakIt: (disk: SimulatedDisk) => number): void {
    if (breakIt(this.simulated.disk) > 0) this.real.cut(this.simulated.lastNumber);
  }

  private damageCommit(): void {
    const number = this.simulated.damageCommit(this.random);
    if (number !== undefined) this.real.damageCommit(number);
  }

  private wipe(what: 'directory' | 'file' | 'mark'): void {
    this.simulated.disk.wipe(what);
    this.real.wipe(what);
  }
}

interface Script {
  readonly title: string;
  readonly settings?: Partial<Settings>;
  readonly steps: readonly Step[];
  readonly statuses: readonly string[];
}

const scripts: readonly Script[] = [
  {
    title:
      'after allowLoss(), a power loss counts as a rollback only until the store is closed or reopened',
    steps: [
      ...([
        'open',
        'commit',
        'allow a loss',
        'kill',
        'open',
        'kill',
        'lose power',
        'open',
      ] as const),
      ...(['allow a loss', 'kill', 'lose power', 'open'] as const),
      ...(['allow a loss', 'close', 'lose power', 'open'] as const),
    ],
    statuses: ['created', 'recovered', 'recovered', 'rolled-back', 'opened'],
  },
  {
    title: 'a store reopens as opened after a close, and as recovered after a kill',
    steps: ['open', 'commit', 'close', 'open', 'commit', 'kill', 'open', 'close', 'open'],
    statuses: ['created', 'opened', 'recovered', 'opened'],
  },
  {
    title: "the corruption of a store's only commit is reported once as a rollback",
    steps: [
      ...(['open', 'commit', 'kill', 'damage a commit', 'open'] as const),
      ...(['commit', 'kill', 'open'] as const),
    ],
    statuses: ['created', 'rolled-back', 'recovered'],
  },
  {
    title: 'after an I/O error, a store reopens as suspect unless it is rolled back or corrupt',
    steps: [
      'open after an error',
      'commit',
      'commit',
      'kill',
      'open after an error',
      'commit',
      'close',
      'open after an error',
      'kill',
      'open',
      'close',
      'open',
      'commit',
      'kill',
      'cut the journal',
      'open after an error',
      'close',
      'damage the file',
      'open after an error',
    ],
    statuses: [
      ...['created', 'suspect', 'suspect', 'recovered', 'opened', 'rolled-back', 'quarantined'],
    ],
  },
  {
    title: 'a store without peers still opens after an I/O error',
    settings: { hasPeers: false },
    steps: ['open', 'commit', 'kill', 'open after an error', 'close', 'open'],
    statuses: ['created', 'suspect', 'opened'],
  },
  {
    title: 'each truncation of the journal after a kill is detected as a rollback',
    steps: [
      'open',
      'commit',
      'commit',
      'commit',
      'kill',
      'cut the journal',
      'open',
      'commit',
      'kill',
      'cut the journal',
      'open',
      'commit',
      'kill',
      'open',
    ],
    statuses: ['created', 'rolled-back', 'rolled-back', 'recovered'],
  },
  {
    title: 'a rollback is reported on every open until the next commit',
    steps: [
      ...(['open', 'commit', 'commit', 'kill', 'cut the journal'] as const),
      ...(['open', 'kill', 'open', 'close', 'open', 'commit', 'kill', 'open'] as const),
    ],
    statuses: ['created', 'rolled-back', 'rolled-back', 'rolled-back', 'recovered'],
  },
  {
    title: 'with durability full, losing unsynced commits in a power loss is not a rollback',
    steps: [
      'open',
      'commit',
      'commit and die before the sync',
      'open',
      'commit and die before the sync',
      'lose power',
      'open',
      'commit',
      'kill',
      'open',
    ],
    statuses: ['created', 'recovered', 'recovered', 'recovered'],
  },
  {
    title: 'with durability normal, a store reopens as rolled-back after a power loss',
    settings: { durability: 'normal' },
    steps: ['open', 'commit', 'commit', 'commit', 'kill', 'lose power', 'open', 'kill', 'open'],
    statuses: ['created', 'rolled-back', 'recovered'],
  },
  {
    title: 'with durability normal, a power loss after a clean close loses nothing',
    settings: { durability: 'normal' },
    steps: ['open', 'commit', 'close', 'lose power', 'open'],
    statuses: ['created', 'opened'],
  },
  {
    title:
      'restoring an old file is detected as a rollback, unless its high-water mark is also restored',
    steps: [
      'open',
      'commit',
      'take an image',
      'commit',
      'commit',
      'kill',
      'put it back',
      'open',
      'commit',
      'commit',
      'kill',
      'put its file back',
      'open',
      'commit',
      'close',
      'open',
    ],
    statuses: ['created', 'recovered', 'rolled-back', 'opened'],
  },
  {
    title:
      'a missing file or high-water mark is a rollback, and a missing directory gives a new store',
    steps: [
      'open',
      'commit',
      'kill',
      'wipe',
      'open',
      'commit',
      'kill',
      'wipe the file',
      'open',
      'commit',
      'close',
      'wipe the mark',
      'open',
    ],
    statuses: ['created', 'created', 'rolled-back', 'rolled-back'],
  },
  {
    title: 'a corrupt journal row is reported only once',
    steps: [
      'open',
      'commit',
      'commit',
      'commit',
      'kill',
      'damage a commit',
      'open',
      'commit',
      'kill',
      'open',
      'close',
      'open',
    ],
    statuses: ['created', 'rolled-back', 'recovered', 'opened'],
  },
  {
    title: 'a corrupt store file is quarantined',
    steps: ['open', 'commit', 'close', 'damage the file', 'open', 'commit', 'kill', 'open'],
    statuses: ['created', 'quarantined', 'recovered'],
  },
  {
    title: 'without peers, a corrupt store fails to open until its high-water mark is deleted',
    settings: { hasPeers: false },
    steps: [
      'open',
      'commit',
      'close',
      'damage the file',
      'open',
      'open',
      'wipe the mark',
      'open',
      'commit',
      'kill',
      'open',
    ],
    statuses: [
      'created',
      'RINGLET_STORE_CORRUPT',
      'RINGLET_STORE_CORRUPT',
      'quarantined',
      'recovered',
    ],
  },
  {
    title: "a store fails to open with another node's file until that file is removed",
    steps: ['open', 'kill', 'put a file of another node there', 'open', 'open', 'wipe', 'open'],
    statuses: ['created', 'RINGLET_DATADIR_FOREIGN', 'RINGLET_DATADIR_FOREIGN', 'created'],
  },
  {
    title: 'without peers, a rolled-back store fails to open until it is restored or deleted',
    settings: { hasPeers: false },
    steps: [
      'open',
      'commit',
      'commit',
      'kill',
      'take an image',
      'cut the journal',
      'open',
      'put it back',
      'open',
      'kill',
      'wipe the file',
      'open',
      'wipe the mark',
      'open',
    ],
    statuses: [
      'created',
      'RINGLET_STORE_ROLLED_BACK',
      'recovered',
      'RINGLET_STORE_ROLLED_BACK',
      'created',
    ],
  },
];

for (const script of scripts) {
  test(script.title, async (t) => {
    const settings = { durability: 'full', hasPeers: true, seed: 5, ...script.settings } as const;
    const story = new Story(t, settings);
    for (const step of script.steps) await story.tell(step);
    story.end();
    t.deepEqual(story.statuses, script.statuses);
  });
}

testProp(
  'SQLite and simulated stores reopen with the same status and records after any sequence of faults [slow]',
  [
    fc.record({
      durability: fc.constantFrom('full', 'normal'),
      hasPeers: fc.boolean(),
      seed: fc.nat(),
    }),
    fc.array(
      fc.oneof(
        { weight: 4, arbitrary: fc.constant<Step>('open') },
        { weight: 6, arbitrary: fc.constant<Step>('commit') },
        { weight: 10, arbitrary: fc.constantFrom<Step>(...steps) },
      ),
      { minLength: 10, maxLength: 30 },
    ),
  ],
  async (t, settings, script) => {
    const story = new Story(t, settings);
    for (const step of script) await story.tell(step);
    await story.tell('open');
    story.end();
  },
  { numRuns: 40 },
);
