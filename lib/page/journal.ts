/**
 * The events of a cluster since its page was opened: what nodes and buckets report, and what people
 * did on any page, as code. Each page that is opened, or loaded again, gets all of it.
 */
import type { Clocks } from '../core/base/time.ts';
import { messageOf } from '../core/errors.ts';
import type { ClusterEvent, ClusterEvents } from '../simulator.ts';

export interface JournalEntry {
  /** By the clock of the cluster's machine. */
  readonly atMs: number;
  readonly text: string;
  /** The error of code that has run; `null` if all went well. Missing while it runs. */
  readonly problem?: string | null;
  readonly isCode: boolean;
}

/** Older entries go. */
const ENTRY_COUNT_MAX = 100;
/** Any program on this machine can add entries. */
const TEXT_LENGTH_MAX = 10_000;

export class Journal {
  private readonly time: Clocks;
  private entries: readonly JournalEntry[] = [];
  private isRead = false;
  /** Follows the cluster no more. */
  readonly close: () => void;

  constructor(events: Pick<ClusterEvents, 'on'>, time: Clocks) {
    this.time = time;
    this.close = events.on((event) => {
      // Files that were left in good order are no news: that the node is up is told as well.
      if (event.type === 'store' && event.detail === '') return;
      this.add({ atMs: this.time.wallMs, text: describeEvent(event), isCode: false });
    });
  }

  /** All entries, the oldest first; `null` if there is nothing that the last call has not returned. */
  readChanged(): readonly JournalEntry[] | null {
    if (this.isRead) return null;
    this.isRead = true;
    return this.entries;
  }

  /** A page has missed entries: the next call of {@link readChanged} returns all. */
  repeat(): void {
    this.isRead = false;
  }

  /** Notes the code that does the same as `work`, and what comes of it. */
  async note<T>(code: string, work: () => Promise<T>): Promise<T> {
    const entry = { atMs: this.time.wallMs, text: code.slice(0, TEXT_LENGTH_MAX), isCode: true };
    const settle = (problem: string | null): void => {
      this.entries = this.entries.map((other) => (other === entry ? { ...entry, problem } : other));
      this.repeat();
    };
    this.add(entry);
    try {
      const result = await work();
      settle(null);
      return result;
    } catch (error) {
      settle(messageOf(error));
      throw error;
    }
  }

  private add(entry: JournalEntry): void {
    this.entries = [...this.entries, entry].slice(-ENTRY_COUNT_MAX);
    this.repeat();
  }
}

function describeEvent(event: ClusterEvent): string {
  switch (event.type) {
    case 'up':
      return `Node ${event.node} is up (store status: ${event.reason})`;
    case 'down':
      return `Node ${event.node} is down: ${event.reason}`;
    case 'store':
      return `Node ${event.node} opened its store with status “${event.status}”: ${event.detail}`;
    case 'copies':
      return `Bucket ${event.bucket}: ${event.reason}`;
    case 'folder':
      return `Data directory ${event.folder}: ${event.detail || 'available again'}`;
    case 'disks':
      return event.detail;
  }
}
