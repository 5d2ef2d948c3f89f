/**
 * Remembers the keys and ranges on which transactions have recently conflicted, by the names of their locks. A
 * transaction reserves such a key when it reads it (`reservations.ts`), so that its callback runs only once.
 *
 * Without this, transactions on one counter need 1.4 times the CPU time (ablation `hot-keys`).
 */
import type { Clocks } from '../../../core/base/time.ts';

/** A key stays hot for this long after a conflict or a wait. It also stays shared for this long. */
const PERIOD_MS = 5000;
/** A key is shared once its read-only transactions outnumber its writers by this many. None queues there then. */
const READER_COUNT_MAX = 4;
const KEY_COUNT_MAX = 4096;

interface Contention {
  untilMs: number;
  /** The excess of read-only transactions over writers. */
  readerCount: number;
}

export class HotKeys {
  private readonly time: Pick<Clocks, 'nowMs'>;
  private readonly keys = new Map<string, Contention>();

  constructor(time: Pick<Clocks, 'nowMs'>) {
    this.time = time;
  }

  get isEmpty(): boolean {
    return this.keys.size === 0;
  }

  isHot(name: string): boolean {
    return (this.find(name)?.readerCount ?? READER_COUNT_MAX) < READER_COUNT_MAX;
  }

  heat(name: string): void {
    const known = this.find(name);
    const untilMs = this.time.nowMs + PERIOD_MS;
    if (known === undefined) {
      if (this.keys.size >= KEY_COUNT_MAX) this.keys.clear();
      this.keys.set(name, { untilMs, readerCount: 0 });
    } else if (known.readerCount < READER_COUNT_MAX) known.untilMs = untilMs;
  }

  /** Counts a transaction that has queued at a key, and returns true if that makes the key shared. */
  count(name: string, hasWrites: boolean): boolean {
    const known = this.find(name);
    if (known === undefined || known.readerCount === READER_COUNT_MAX) return false;
    known.readerCount = Math.max(0, known.readerCount + (hasWrites ? -1 : 1));
    if (known.readerCount < READER_COUNT_MAX) return false;
    known.untilMs = this.time.nowMs + PERIOD_MS;
    return true;
  }

  private find(name: string): Contention | undefined {
    const known = this.keys.get(name);
    if (known === undefined || known.untilMs > this.time.nowMs) return known;
    this.keys.delete(name);
    return undefined;
  }
}
