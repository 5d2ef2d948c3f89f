/**
 * Remembers the keys and ranges on which transactions have recently conflicted, by the names of their locks. A
 * transaction reserves such a key when it reads it (`reservations.ts`), so that its callback runs only once.
 *
 * Without this, transactions on one counter need 1.4 times the CPU time (ablation `hot-keys`).
 */
import type { Clocks } from '../../../core/base/time.ts';

/** A key stays hot for this long after a conflict or a wait, and shared for this long after a read-only transaction. */
const PERIOD_MS = 5000;
const KEY_COUNT_MAX = 4096;

export class HotKeys {
  private readonly time: Pick<Clocks, 'nowMs'>;
  private readonly states = new Map<string, { state: 'hot' | 'shared'; untilMs: number }>();

  constructor(time: Pick<Clocks, 'nowMs'>) {
    this.time = time;
  }

  get isEmpty(): boolean {
    return this.states.size === 0;
  }

  isHot(name: string): boolean {
    return this.stateOf(name) === 'hot';
  }

  heat(name: string): void {
    if (this.stateOf(name) !== 'shared') this.set(name, 'hot');
  }

  /** Keeps a key from becoming hot, because read-only transactions would have to queue at it too. */
  share(name: string): void {
    this.set(name, 'shared');
  }

  private set(name: string, state: 'hot' | 'shared'): void {
    if (this.states.size >= KEY_COUNT_MAX) this.states.clear();
    this.states.set(name, { state, untilMs: this.time.nowMs + PERIOD_MS });
  }

  private stateOf(name: string): 'hot' | 'shared' | undefined {
    const known = this.states.get(name);
    if (known === undefined || known.untilMs > this.time.nowMs) return known?.state;
    this.states.delete(name);
    return undefined;
  }
}
