/** The calls of an application, as their client orders them (`call-order.ts`). */
import type { RequestSettings } from '../../../client/request.ts';
import { Latch } from '../../../core/base/latch.ts';
import type { Item, ItemLocation } from '../format/item.ts';
import type { KeyRange } from '../format/key-ranges.ts';

/** The kind of a call determines the calls for which it waits. */
export type CallKind =
  /** A write that passes all of its items to the sequencer when it starts. */
  | 'write'
  /** A write of known items that passes them in several steps. */
  | 'long write'
  /** A write that goes on to items which are not known yet. */
  | 'stream'
  /** A read of known items that is ordered among their writes in the sequencer. */
  | 'ordered read'
  /** Any other read of known items. */
  | 'read'
  | 'listing'
  /** The start of a bulk call on a range. */
  | 'range'
  | 'snapshot'
  | 'transaction'
  /** A later step of a transaction or a long write. No call follows it. */
  | 'step';

const NO_ITEMS: readonly ItemLocation[] = [];
const NO_PARTS: readonly Part[] = [];

export class Call {
  readonly kind: CallKind;
  readonly caller: string;
  readonly settings: RequestSettings;
  /** The name of its first map. It is empty if the call may use any map. */
  readonly map: string;
  readonly items: readonly ItemLocation[];
  /** Its position among all calls of its client. */
  ordinal = 0;
  /** True if it could not start at once. */
  wasQueued = false;
  /** True once it has started, and has then had to wait for something other than a partition. */
  isHeldUp = false;
  /** Opens when no earlier call keeps it from starting. */
  readonly ready: Latch;
  /** Opens when it has started or failed, but not before {@link ready}. */
  readonly started: Latch;
  /** Opens when it and all earlier calls on its items have released them. */
  readonly finished: Latch = new Latch();

  constructor(
    kind: CallKind,
    caller: string,
    settings: RequestSettings,
    map: string,
    items: readonly ItemLocation[] = NO_ITEMS,
    whole?: Call,
  ) {
    this.ready = whole?.ready ?? new Latch();
    this.started = whole?.started ?? new Latch();
    this.kind = kind;
    this.caller = caller;
    this.settings = settings;
    this.map = map;
    this.items = items;
  }

  get isWrite(): boolean {
    return this.kind === 'write' || this.kind === 'long write' || this.kind === 'stream';
  }

  /** True if the sequencer keeps the position of the call once that has started. */
  get isSequenced(): boolean {
    return this.kind === 'write' || this.kind === 'stream' || this.kind === 'ordered read';
  }

  /** Lets later calls use all of its items. */
  release(): void {
    this.finished.release();
  }
}

/** A read of known items. */
export class Read extends Call {
  /** The unfinished write that makes it an ordered read. */
  readonly followedWrite: Latch | null;
  /** For a get, the previous one of its item if they overlap, and the item that it returns. */
  earlierGet: Read | null = null;
  result: Item | null = null;
  /** The items of a `getMany` that follow a get. They are released separately, so the others do not wait for that get. */
  parts: Part[] | null = null;
  private isReleased = false;

  constructor(
    caller: string,
    settings: RequestSettings,
    map: string,
    items: readonly ItemLocation[],
    followedWrite: Latch | null,
  ) {
    super(followedWrite === null ? 'read' : 'ordered read', caller, settings, map, items);
    this.followedWrite = followedWrite;
  }

  /** Lets later calls continue although it has not ended, and perhaps not started (`pinned-read.ts`). It must be ready. */
  releaseEarly(): void {
    if (!this.started.isOpen) this.started.release();
    this.release();
  }

  override release(): void {
    if (this.isReleased) return;
    this.isReleased = true;
    for (const part of this.parts ?? NO_PARTS) part.release();
    super.release();
  }
}

/** A read of a range of one map. */
export class Listing extends Call {
  /** The items that it can return, unless they can be anywhere in its map. */
  readonly range: KeyRange | undefined;
  /** True if it is known to need every partition. */
  readonly needsAllPartitions: boolean;

  constructor({ caller, settings, map, range, needsAllPartitions = false }: ListingOptions) {
    super('listing', caller, settings, map);
    this.range = range;
    this.needsAllPartitions = needsAllPartitions;
  }
}

export interface ListingOptions {
  readonly caller: string;
  readonly map: string;
  readonly settings: RequestSettings;
  readonly range?: KeyRange | undefined;
  readonly needsAllPartitions?: boolean;
}

/** A write whose consecutive parts are released separately. */
export class LongWrite extends Call {
  /** The parts that later calls still wait for, with the next one last. */
  readonly parts: Part[] = [];

  constructor(
    caller: string,
    settings: RequestSettings,
    map: string,
    items: readonly ItemLocation[],
    partCountMax: number,
  ) {
    super('long write', caller, settings, map, items);
    for (let at = 0; at < items.length; at += partCountMax) {
      const part = new Part(this, items.slice(at, at + partCountMax));
      this.finished.follow(part.finished);
      this.parts.push(part);
    }
    this.parts.reverse();
  }

  /** Lets later calls use the items of the next parts, which are all by default. */
  releaseParts(count: number = Number.POSITIVE_INFINITY): void {
    for (let left = count; left > 0 && this.parts.length > 0; left--) this.parts.pop()!.release();
  }

  override release(): void {
    this.releaseParts();
    super.release();
  }
}

/** Some items of a call, which start with it but are released separately. */
export class Part extends Call {
  constructor(whole: Call, items: readonly ItemLocation[]) {
    super(whole.kind, whole.caller, whole.settings, whole.map, items, whole);
  }
}

/** A transaction with a callback. Its items are unknown until that has run. */
export class TransactionCall extends Call {
  /** For each map that had queued writes at the call, a latch that opens when those have started. */
  queuedWrites: ReadonlyMap<string, Latch> | null = null;
  /** True once its steps follow all of those in the maps that it writes. */
  followsWrittenMaps = false;

  constructor(settings: RequestSettings) {
    super('transaction', 'transaction', settings, '');
  }
}

/** The items and maps that one attempt of a transaction has read or written. */
export interface UsedItems {
  readonly written: readonly ItemLocation[];
  readonly read: readonly ItemLocation[];
  /** The items of the writes that had no effect, such as the deletion of an absent item. */
  readonly unchanged: readonly ItemLocation[];
  /** The maps in which it has read a range. */
  readonly listedMaps: ReadonlySet<string> | null;
}
