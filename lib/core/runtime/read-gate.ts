/**
 * The read gate: the state that the host and the nodes publish in shared memory, from which clients
 * decide whether a request needs a coordinator (`lib/client/read-shortcuts.ts`). It shows which
 * nodes serve requests, which ring they read from, and for which partitions they hold hints.
 *
 * Invariant: each flag and state changes with one atomic operation, so a thread that dies cannot
 * leave the gate inconsistent.
 */
import {
  type ActorAddress,
  NODE_COUNT_MAX,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../base/address.ts';
import { shareMemory } from '../base/bytes.ts';
import { hashString } from '../base/hash.ts';

/** The offset of the state of the links. */
const LINKS = 0;
const linkStates = { intact: 0, faulty: 1, 'zone-latency': 2 } as const;

/** The state of the links between nodes. It is `zone-latency` only while they have no injected fault. */
export type LinkState = keyof typeof linkStates;

/**
 * The offset of the node states. The state of a node that serves requests is its ring epoch plus 1,
 * negated during a ring change.
 */
const STATES = 1;
const CLOSED = 0;

/** The offset of the pause flags. A node's flag is 1 while it is paused. */
const PAUSES = STATES + NODE_COUNT_MAX;

/** The offset of the flag that is 1 while the links between nodes have observers. */
const OBSERVED = PAUSES + NODE_COUNT_MAX;

/** The offset of {@link ReadGate.sharesItems}. */
const SHARES_ITEMS = OBSERVED + 1;
/** The offset of {@link ReadGate.repairCount}. */
const REPAIRS = SHARES_ITEMS + 1;

/** The offset of {@link ReadGate.collectedExpiryMs}, which is stored in minutes to fit in one word. */
const COLLECTED = REPAIRS + 1;
/** The offset of the same bound for the values since {@link ReadGate.takeCollectedExpiryMs}. */
const RECENTLY_COLLECTED = COLLECTED + 1;
/** The offset of the same bounds by the hash of a map's name. */
const COLLECTED_BY_MAP = RECENTLY_COLLECTED + 1;
const MAP_SLOT_COUNT = 4096;
const MINUTE_MS = 60_000;

/** The offset of {@link ReadGate.version}. */
const VERSION = COLLECTED_BY_MAP + MAP_SLOT_COUNT;

/** The offset of the number of words in a hint bitmap that have ever been used. */
const USED_HINT_WORDS = VERSION + 1;
/** The offset of the hint bitmaps. Each group of partitions has one, with a bit for each node. */
const HINTS = USED_HINT_WORDS + 1;
const HINT_WORDS = NODE_COUNT_MAX / 32;
const HINT_GROUP_COUNT = 1024;

/** Returns a partition's hint group. Partitions share a group only in very large rings. */
export function hintGroupOf(partition: PartitionId): number {
  return partition % HINT_GROUP_COUNT;
}

export function createReadGate(): SharedArrayBuffer {
  return shareMemory(4 * (HINTS + HINT_GROUP_COUNT * HINT_WORDS));
}

export class ReadGate {
  private readonly words: Int32Array;

  constructor(buffer: SharedArrayBuffer) {
    this.words = new Int32Array(buffer);
  }

  /** A counter that advances after each change of a flag, a node's state or its hints. */
  get version(): number {
    return Atomics.load(this.words, VERSION);
  }

  private publish(offset: number, value: number): void {
    if (Atomics.exchange(this.words, offset, value) !== value) Atomics.add(this.words, VERSION, 1);
  }

  /**
   * True while links have faults or zone latency. Read it before the state of any node. Its atomic
   * load makes all earlier changes visible to plain loads, which are much cheaper.
   */
  get hasLinkFaults(): boolean {
    return Atomics.load(this.words, LINKS) !== linkStates.intact;
  }

  /** Works like {@link hasLinkFaults}, but ignores zone latency. */
  get hasInjectedFaults(): boolean {
    return Atomics.load(this.words, LINKS) === linkStates.faulty;
  }

  setLinkState(state: LinkState): void {
    this.publish(LINKS, linkStates[state]);
  }

  /** Returns the epoch of the ring that a node reads from, or `null` if it serves no requests yet. */
  ringEpochOf(node: ActorAddress): number | null {
    const state = this.words[STATES + node]!;
    return state === CLOSED ? null : Math.abs(state) - 1;
  }

  /** Returns true if a node serves requests with this ring epoch, and knows of no ring change. */
  isSettledAt(node: ActorAddress, ringEpoch: number): boolean {
    return this.words[STATES + node] === 1 + ringEpoch;
  }

  /**
   * Returns true if a node holds a hint in the partition's group.
   *
   * @param nodes The nodes to check, or `null` for all.
   */
  hasHints(partition: PartitionId, nodes: readonly ActorAddress[] | null): boolean {
    const { words } = this;
    const start = HINTS + hintGroupOf(partition) * HINT_WORDS;
    let bits = 0;
    for (let index = 0; index < words[USED_HINT_WORDS]!; index++) bits |= words[start + index]!;
    if (bits === 0 || nodes === null) return bits !== 0;
    for (const node of nodes) {
      if ((words[start + (node >>> 5)]! & (1 << (node & 31))) !== 0) return true;
    }
    return false;
  }

  /** Records whether a node holds hints in a group of partitions (see {@link hintGroupOf}). */
  setHints(node: ActorAddress, group: number, hasHints: boolean): void {
    const offset = HINTS + group * HINT_WORDS + (node >>> 5);
    const bit = 1 << (node & 31);
    if (hasHints) {
      this.raise(USED_HINT_WORDS, 1 + (node >>> 5));
      Atomics.or(this.words, offset, bit);
    } else Atomics.and(this.words, offset, ~bit);
    Atomics.add(this.words, VERSION, 1);
  }

  /** True if quorum reads must be sent as messages, so that the links' observers see them. */
  get isObserved(): boolean {
    return this.words[OBSERVED] === 1;
  }

  setObserved(isObserved: boolean): void {
    this.publish(OBSERVED, Number(isObserved));
  }

  /** True once a client without the sequencer's cache has read a map item, so that nodes publish those. */
  get sharesItems(): boolean {
    return this.words[SHARES_ITEMS] === 1;
  }

  shareItems(): void {
    if (!this.sharesItems) Atomics.store(this.words, SHARES_ITEMS, 1);
  }

  /** A counter that advances whenever a node finds that it has lost data, or finishes a requested repair. */
  get repairCount(): number {
    return Atomics.load(this.words, REPAIRS);
  }

  countRepair(): void {
    Atomics.add(this.words, REPAIRS, 1);
  }

  isPaused(node: ActorAddress): boolean {
    return this.words[PAUSES + node] === 1;
  }

  setPaused(node: ActorAddress, isPaused: boolean): void {
    this.publish(PAUSES + node, Number(isPaused));
  }

  /** Records that a node serves no requests. */
  close(node: ActorAddress): void {
    this.publish(STATES + node, CLOSED);
  }

  /**
   * Records that a node serves requests, and reads from the ring with this epoch.
   *
   * @param isSettled False during a ring change.
   */
  open(node: ActorAddress, ringEpoch: number, isSettled: boolean): void {
    this.publish(STATES + node, isSettled ? 1 + ringEpoch : -1 - ringEpoch);
  }

  /** Clears the state of a node that restarts or was removed. */
  reset(node: ActorAddress): void {
    this.close(node);
    this.setPaused(node, false);
    if (Atomics.load(this.words, USED_HINT_WORDS) === 0) return;
    for (let group = 0; group < HINT_GROUP_COUNT; group++) this.setHints(node, group, false);
  }

  /**
   * An upper bound on the expiry times of the values that nodes have garbage-collected. It lies in
   * the future only if their clocks were ahead.
   */
  get collectedExpiryMs(): number {
    return Atomics.load(this.words, COLLECTED) * MINUTE_MS;
  }

  /**
   * Like {@link collectedExpiryMs}, for the values that were collected since the previous call. Only
   * the sequencer may call it.
   */
  takeCollectedExpiryMs(): number {
    return Atomics.exchange(this.words, RECENTLY_COLLECTED, 0) * MINUTE_MS;
  }

  /** Like {@link collectedExpiryMs}, for the map to which an item or an index entry belongs. */
  collectedExpiryOf(key: RecordKey): number {
    return Atomics.load(this.words, collectedSlotOf(key)) * MINUTE_MS;
  }

  /** Records that a node is about to garbage-collect a value with this expiry time. */
  onCollecting(expiresMs: number, key?: RecordKey): void {
    const minutes = Math.min(2 ** 31 - 1, Math.ceil(expiresMs / MINUTE_MS));
    this.raise(COLLECTED, minutes);
    if (key !== undefined) this.raise(collectedSlotOf(key), minutes);
    this.raise(RECENTLY_COLLECTED, minutes);
  }

  private raise(offset: number, value: number): void {
    let known = Atomics.load(this.words, offset);
    while (known < value) known = Atomics.compareExchange(this.words, offset, known, value);
  }
}

function collectedSlotOf(key: RecordKey): number {
  return COLLECTED_BY_MAP + ((hashString(splitRecordKey(key).name, 0) >>> 0) % MAP_SLOT_COUNT);
}
