/** Chooses the bytes that a case damages, injects its fault, and tells the ledger what it has hit. */
import fs from 'node:fs';
import path from 'node:path';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { type IoFault, IoFaults } from '../../helpers/disks/io-faults.ts';
import { type Case, isClusterFile, isLog, isPermanent } from './cases.ts';
import { intendedWrites, storedId } from './items.ts';
import type { Impact, Ledger } from './ledger.ts';
import { type Extent, overlaps, readIfExists, StoreLayout } from './store-layout.ts';

const BLOCK_BYTES = 4096;
const BRIEF_MS_MAX = 1000;
/** Half of the flips hit the first bytes of a page, row or file, where its structure is described. */
const HEADER_BYTES = 24;
const SQLITE_HEADER_BYTES = 108;
/** The first six pages are the header, the pointer map and the roots of the tables. */
const BAD_PAGE_COUNT_MAX = 8;
/** An intent is found in its pages by this many bytes at either end. */
const INTENT_END_BYTES = 32;

interface Target extends Extent {
  readonly node: string;
  readonly inode: number;
  /** The bytes that replace the extent, for the faults that expose outdated rows. */
  readonly content?: Buffer;
}

export interface InjectorOptions {
  readonly case: Case;
  readonly dataDir: string;
  /** All nodes, beginning with those that the fault hits. */
  readonly nodes: readonly string[];
  readonly random: Prng;
  readonly ledger: Ledger;
  readonly trace: (line: string) => void;
}

export class Injector implements Disposable {
  /** The items that are stored in the damaged places. */
  readonly hitIds = new Set<number>();
  private readonly options: InjectorOptions;
  private readonly ioFaults: IoFault[] = [];
  private targets: Target[] = [];
  /** An earlier copy of the data directory, whose pages a lost write leaves behind. */
  private readonly olderDirectory: string;

  constructor(options: InjectorOptions, olderDirectory: string) {
    this.olderDirectory = olderDirectory;
    this.options = options;
  }

  /** False if no system call has run into an injected I/O error. */
  get hasTakenEffect(): boolean {
    return this.ioFaults.length === 0
      ? this.targets.length > 0
      : this.ioFaults.some((fault) => fault.failureCount() > 0);
  }

  inject(): void {
    const { case: one, random, ledger } = this.options;
    const layouts = this.readLayouts();
    const hitKeys = new Set<string>();
    // A majority often loses the same records, whereas all nodes are damaged in different places.
    const wantsOverlap = one.faultyCount === 2 && random.chance(0.5);
    // Among five nodes, some have too few records for every kind of page.
    const eligible = layouts.filter((layout) => this.extentsOf(layout).length > 0);
    if (eligible.length === 0) throw new Error(`no node has a ${one.place}`);
    for (const layout of eligible.slice(0, isClusterFile(one.place) ? 1 : one.faultyCount)) {
      const extents = random.shuffle(this.extentsOf(layout));
      const effective = extents.filter((extent) => this.hasEffectOn(layout, extent));
      const candidates = effective.length > 0 ? effective : extents;
      const isWanted = (extent: Extent): boolean =>
        hitKeys.size === 0 ||
        this.impactOf(layout, [extent]).keys.isDisjointFrom(hitKeys) !== wantsOverlap;
      const extent = candidates.find(isWanted) ?? candidates[0]!;
      for (const part of this.pageGroupOf(layout, candidates) ?? [extent])
        for (const key of this.addTarget(layout, part)) hitKeys.add(key);
    }
    if (isPermanent(one)) ledger.recordDamage(this.impactsOn(layouts));
    for (const target of this.targets) this.damage(target);
  }

  /**
   * Tells the ledger about records that the nodes have since written into an unreadable block. The
   * cluster must be closed, because the blocks are readable during this call.
   */
  reassess(): void {
    if (this.options.case.fault !== 'unreadable block') return;
    const isInUse = ({ file, inode }: Target): boolean =>
      fs.statSync(file, { throwIfNoEntry: false })?.ino === inode;
    this.targets = this.targets.filter(isInUse);
    this.clear();
    this.options.ledger.recordDamage(this.impactsOn(this.readLayouts()));
    for (const target of this.targets) this.damage(target);
  }

  private addTarget(layout: StoreLayout, extent: Extent): ReadonlySet<string> {
    const { case: one, trace } = this.options;
    const target = {
      ...(this.outdate(layout, extent) ?? this.narrow(extent)),
      node: layout.node,
      inode: fs.statSync(extent.file).ino,
    };
    this.targets.push(target);
    const { keys } = this.impactOf(layout, [target]);
    for (const id of [...keys].map(storedId)) if (id !== null) this.hitIds.add(id);
    const pages = this.pagesOf(layout, extent).map(
      (page) => `, page ${page} of ${layout.pages.roles.get(page)?.table} at ${extent.start}`,
    );
    trace(
      `${one.fault}: ${path.basename(target.file)}, bytes ${target.start} to ${target.end}${pages.join('')}, ${keys.size} records`,
    );
    return keys;
  }

  clear(): void {
    for (const fault of this.ioFaults) fault.clear();
  }

  [Symbol.dispose](): void {
    this.clear();
  }

  private readLayouts(): StoreLayout[] {
    const { nodes, dataDir } = this.options;
    return nodes.map((node) => new StoreLayout(dataDir, node));
  }

  private extentsOf(layout: StoreLayout): Extent[] {
    const { case: one, dataDir } = this.options;
    const { pages } = layout;
    const entire = (name: string): Extent[] => {
      const file = path.join(dataDir, name);
      return [{ file, start: 0, end: Math.max(1, fs.statSync(file).size) }];
    };
    switch (one.place) {
      case 'cluster.json':
        return entire('cluster.json');
      case 'spare cluster.json':
        return entire('marks/cluster.json');
      case 'lock file':
        return entire('ringlet.lock');
      case 'mark':
        return entire(`marks/${layout.node}.mark`);
      case 'log':
        return layout.logRows;
      case 'intent':
        return this.intentExtentsOf(layout);
      case 'SQLite WAL':
        return [-1, ...pages.frames.keys()].map((frame) => ({
          file: layout.wal,
          start: Math.max(0, pages.frameStart(frame)),
          end: pages.frameStart(frame + 1),
        }));
      default: {
        const { size } = fs.statSync(layout.file);
        return [...pages.roles]
          .filter(([, { place }]) => place === one.place || one.place.endsWith(' pages'))
          .map(([page]) => layout.extentOf(page))
          .filter(({ end }) => end <= size);
      }
    }
  }

  private intentExtentsOf({ file, replicas }: StoreLayout): Extent[] {
    const bytes = fs.readFileSync(file);
    const intents = [...replicas.values()].filter((one) => intendedWrites(one).length > 0);
    return intents.flatMap(({ record, extents }) =>
      [record.subarray(0, INTENT_END_BYTES), record.subarray(-INTENT_END_BYTES)]
        .flatMap((part) =>
          extents.map((page) => ({ page, start: bytes.indexOf(part, page.start) })),
        )
        .filter(({ page, start }) => start >= 0 && start < page.end)
        .map(({ start }) => ({ file, start, end: start + INTENT_END_BYTES })),
    );
  }

  /** Returns the pages of a case that damages several in one file, or `null` for other cases. */
  private pageGroupOf(layout: StoreLayout, candidates: readonly Extent[]): Extent[] | null {
    const { case: one, random } = this.options;
    if (!one.place.endsWith(' pages')) return null;
    const count = 2 + random.int(BAD_PAGE_COUNT_MAX - 1);
    const first = Array.from({ length: count }, (_, index) => layout.extentOf(index + 1));
    if (one.place === 'first pages') return first;
    return [
      random.pick(first),
      ...candidates.filter(({ start }) => start >= first.at(-1)!.end).slice(0, count - 1),
    ];
  }

  private hasEffectOn(layout: StoreLayout, extent: Extent): boolean {
    const { fault } = this.options.case;
    if (fault === 'pointer to a free page') return this.pointersIn(layout, extent).length > 0;
    if (fault !== 'lost write') return true;
    const { file, start, end } = extent;
    return !this.olderContentOf(extent).equals(fs.readFileSync(file).subarray(start, end));
  }

  private pointersIn(layout: StoreLayout, extent: Extent): number[] {
    return layout.pages.pointerOffsetsOf(this.pagesOf(layout, extent)[0]!);
  }

  private olderContentOf({ file, start, end }: Extent): Buffer {
    const older = fs.readFileSync(path.join(this.olderDirectory, path.basename(file)));
    return Buffer.concat([older.subarray(start, end)], end - start);
  }

  /** Returns the change to a page that exposes outdated rows, or `null` for other faults. */
  private outdate(layout: StoreLayout, extent: Extent): (Extent & { content: Buffer }) | null {
    const { case: one, random } = this.options;
    if (one.fault === 'lost write') return { ...extent, content: this.olderContentOf(extent) };
    if (one.fault !== 'pointer to a free page') return null;
    const free = random.shuffle(layout.pages.freePages);
    const content = Buffer.alloc(4);
    // In a file without free pages, the pointer leads nowhere.
    content.writeUInt32BE(free.find((page) => layout.pages.isLeaf(page)) ?? free[0] ?? 0);
    const start = extent.start + random.pick(this.pointersIn(layout, extent));
    return { file: extent.file, start, end: start + content.length, content };
  }

  /** Picks a byte that is in use, and returns the part of the file around it that fails. */
  private narrow(extent: Extent): Extent {
    const { case: one, random } = this.options;
    const { file, start, end } = extent;
    const bytes = readIfExists(file).subarray(start, end);
    const used = [...bytes.keys()].filter((index) => bytes[index] !== 0);
    const headerBytes =
      one.place === 'header page' ? SQLITE_HEADER_BYTES : Math.min(HEADER_BYTES, end - start);
    const offset =
      start +
      (random.chance(0.5) || used.length === 0 ? random.int(headerBytes) : random.pick(used));
    if (one.fault === 'flipped bit') return { file, start: offset, end: offset + 1 };
    if (one.fault === 'zeros' && (one.place === 'first pages' || random.chance(0.5))) return extent;
    if (!isPermanent(one) && random.chance(0.5)) return { file, start: 0, end: 2 ** 32 };
    const blockStart = offset - (offset % BLOCK_BYTES);
    return { file, start: blockStart, end: blockStart + BLOCK_BYTES };
  }

  private damage({ file, start, end, node, content }: Target): void {
    const { case: one, dataDir, random } = this.options;
    const io = IoFaults.inherited();
    switch (one.fault) {
      case 'lost write':
      case 'pointer to a free page':
      case 'flipped bit':
      case 'zeros': {
        const bit = 1 << random.int(8);
        const bytes =
          content ??
          fs
            .readFileSync(file)
            .subarray(start, end)
            .map((byte) => (one.fault === 'zeros' ? 0 : byte ^ bit));
        const descriptor = fs.openSync(file, 'r+');
        fs.writeSync(descriptor, bytes, 0, bytes.length, start);
        fs.closeSync(descriptor);
        break;
      }
      case 'unreadable block':
        this.ioFaults.push(
          io.inject({ operation: 'read', file, start, end, endsOnTruncate: true }),
        );
        break;
      case 'brief read error':
        this.ioFaults.push(
          io.inject({ operation: 'read', file, start, end, durationMs: random.int(BRIEF_MS_MAX) }),
        );
        break;
      case 'write error': {
        // Some files are replaced instead of overwritten, so their temporary files fail too.
        const pattern = isClusterFile(one.place) ? `${file}*` : file;
        this.ioFaults.push(
          io.inject({
            operation: random.pick(['write', 'write', 'fsync'] as const),
            pattern,
            start,
            end,
            durationMs: random.int(BRIEF_MS_MAX),
          }),
        );
        break;
      }
      case 'full disk': {
        const pattern =
          one.faultyCount === one.nodeCount ? `${dataDir}/*` : `${dataDir}*/${node}.*`;
        this.ioFaults.push(io.inject({ operation: 'grow', pattern }));
      }
    }
  }

  private impactsOn(layouts: readonly StoreLayout[]): Impact[] {
    return layouts.map((layout) => {
      const targets = this.targets.filter(({ node }) => node === layout.node);
      return this.impactOf(layout, targets);
    });
  }

  /** Returns the pages in an extent of the SQLite file or of its WAL. */
  private pagesOf(layout: StoreLayout, extent: Extent): number[] {
    const { pages, wal } = layout;
    if (extent.file === layout.file) return [Math.floor(extent.start / pages.pageBytes) + 1];
    // SQLite verifies frames only when it opens the WAL. Later damage reaches the pages.
    if (this.options.case.moment === 'closed') return [];
    return pages.frames.filter((_, frame) =>
      overlaps(extent, {
        file: wal,
        start: pages.frameStart(frame),
        end: pages.frameStart(frame + 1),
      }),
    );
  }

  private impactOf(layout: StoreLayout, extents: readonly Extent[]): Impact {
    const { place } = this.options.case;
    const pages = extents.flatMap((extent) => this.pagesOf(layout, extent));
    const damaged = [...extents, ...pages.map((page) => layout.extentOf(page))];
    const keysWith = (part: 'extents' | 'ancestors') =>
      new Set(
        [...layout.replicas.values()]
          .filter((replica) =>
            replica[part].some((one) => damaged.some((other) => overlaps(one, other))),
          )
          .map(({ key }) => key),
      );
    const destroyedKeys = keysWith('extents');
    // Nothing else lists the keys in a log, and no node starts without cluster.json.
    const isUnbounded = place === 'cluster.json' || (isLog(place) && extents.length > 0);
    const keys = destroyedKeys.union(keysWith('ancestors'));
    const hitsIntents = layout.intentPages.some((one) =>
      damaged.some((other) => overlaps(one, other)),
    );
    return { layout, keys, destroyedKeys, isUnbounded, hitsIntents };
  }
}
