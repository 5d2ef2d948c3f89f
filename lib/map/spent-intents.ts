/**
 * Intents whose items are all written. They stay for a short time, because the next transaction stores
 * its intent in place of one of them, and that spares the write that removes it.
 *
 * The next process carries out whatever intent it finds. That changes nothing while the items have their
 * records, but it would bring back an item that has ended and was collected since.
 *
 * Invariant: no item is deleted or given an end while an intent that names it waits here.
 */
import type { RecordKey } from '../base/address.ts';
import type { StepTiming } from '../base/time.ts';
import type { FreeRecord } from './intent-records.ts';
import type { TimedSettings } from './item-requests.ts';
import { all, runAside, type Steps } from './steps.ts';

export interface SpentIntent extends FreeRecord {
  /** The keys of the items that the intent names. */
  readonly keys: readonly RecordKey[];
}

/** When a removal that a caller waits for gives up. */
export type RemovalLimit = Pick<TimedSettings, 'endMs' | 'signal'>;

/** Removes an intent, or has that done later. It throws nothing. */
type Remove = (intent: SpentIntent, limit?: RemovalLimit) => Steps<void>;

/** An intent waits at most this long for the next transaction. */
const WAIT_MS_MAX = 100;
/** Further intents are removed at once, because each delete looks through those that wait. */
const COUNT_MAX = 256;

export class SpentIntents {
  private readonly time: StepTiming;
  private readonly remove: Remove;
  private waiting: SpentIntent[] = [];
  private hasTimer = false;

  constructor(time: StepTiming, remove: Remove) {
    this.time = time;
    this.remove = remove;
  }

  get isEmpty(): boolean {
    return this.waiting.length === 0;
  }

  add(intent: SpentIntent): void {
    if (this.waiting.length < COUNT_MAX) this.waiting.push(intent);
    else runAside(this.remove(intent));
    if (this.hasTimer) return;
    this.hasTimer = true;
    void this.time.sleep(WAIT_MS_MAX, true).then(() => {
      this.hasTimer = false;
      this.removeAll();
    });
  }

  /** The latest intent. The caller must replace or remove it. */
  take(): SpentIntent | undefined {
    return this.waiting.pop();
  }

  /** Removes the intents that name an item. Call this before the item is deleted or given an end. */
  *removeOf(key: RecordKey, limit?: RemovalLimit): Steps<void> {
    const named = this.waiting.filter(({ keys }) => keys.includes(key));
    if (named.length === 0) return;
    this.waiting = this.waiting.filter((intent) => !named.includes(intent));
    yield* all(named.map((intent) => this.remove(intent, limit)));
  }

  removeAll(): void {
    for (const intent of this.waiting.splice(0)) runAside(this.remove(intent));
  }
}
