/**
 * The web UI's activity log, shown as "Event log": an in-memory list of recent cluster events and
 * user actions. Actions appear as their equivalent code. Every browser that connects or reloads
 * receives the whole log.
 */
import type { Clocks } from '../core/base/time.ts';
import { messageOf } from '../core/errors.ts';
import type { ClusterEvent, ClusterEvents } from '../simulator.ts';

export interface ActivityEntry {
  /** The Unix time of the entry in milliseconds, by the clock of the cluster's machine. */
  readonly atMs: number;
  readonly text: string;
  /**
   * The error message of a failed action, or `null` if it succeeded. Missing while the action is in
   * flight.
   */
  readonly problem?: string | null;
  readonly isCode: boolean;
}

/** The maximum number of entries. Older entries are dropped. */
const ENTRY_COUNT_MAX = 100;
/** The maximum length of an entry's code, limited because any local process can add entries. */
const TEXT_LENGTH_MAX = 10_000;

export class ActivityLog {
  private readonly time: Clocks;
  private entries: readonly ActivityEntry[] = [];
  private isRead = false;
  /** Unsubscribes from the cluster's events. */
  readonly close: () => void;

  constructor(events: Pick<ClusterEvents, 'on'>, time: Clocks) {
    this.time = time;
    this.close = events.on((event) => {
      // A store that opened without problems is not logged, because the node's `up` event already
      // covers it.
      if (event.type === 'store' && event.detail === '') return;
      this.add({ atMs: this.time.wallMs, text: describeEvent(event), isCode: false });
    });
  }

  /** Returns all entries, oldest first, or `null` if nothing has changed since the last call. */
  readChanged(): readonly ActivityEntry[] | null {
    if (this.isRead) return null;
    this.isRead = true;
    return this.entries;
  }

  /**
   * Makes the next {@link readChanged} return all entries, for example after a browser has missed
   * some.
   */
  markUnread(): void {
    this.isRead = false;
  }

  /** Runs an action, and logs its equivalent code and its outcome. */
  async record<T>(code: string, work: () => Promise<T>): Promise<T> {
    const entry = { atMs: this.time.wallMs, text: code.slice(0, TEXT_LENGTH_MAX), isCode: true };
    const settle = (problem: string | null): void => {
      this.entries = this.entries.map((other) => (other === entry ? { ...entry, problem } : other));
      this.markUnread();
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

  private add(entry: ActivityEntry): void {
    this.entries = [...this.entries, entry].slice(-ENTRY_COUNT_MAX);
    this.markUnread();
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
