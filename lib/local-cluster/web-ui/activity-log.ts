/**
 * The web UI's activity log, shown as "Event log": an in-memory list of recent cluster events,
 * faults and user actions. Every browser that connects or reloads receives the whole log.
 *
 * Invariant: each event is in one entry. The events that an action of the web UI causes share an
 * entry with the action's equivalent code.
 */

import { LIST_LENGTH_MAX } from '../../core/base/short-list.ts';
import type { Clocks } from '../../core/base/time.ts';
import { messageOf } from '../../core/errors.ts';
import type { LoggedEvent } from '../../simulator/internal.ts';
import type { ClusterEvents } from '../../simulator.ts';
import { describeEvents, isRepeatOf } from './event-text.ts';
import type { Zone } from './topology.ts';

export interface ActivityEntry {
  /** The Unix time of the entry in milliseconds, by the clock of the cluster's machine. */
  readonly atMs: number;
  /** True if the event happened before the web UI started, which is then the time in `atMs`. */
  readonly isEarlier?: boolean;
  readonly text: string;
  /**
   * The error message of a failed action, or `null` if it succeeded. Missing while the action is in
   * flight.
   */
  readonly problem?: string | null;
  readonly isCode: boolean;
  /** The descriptions of the events that an action has caused. */
  readonly effects?: readonly string[];
  /** True if a fault began or ended, which the charts then mark. */
  readonly isFault?: boolean;
}

/** An entry whose events are not formatted until a browser needs them. */
interface StoredEntry extends Pick<ActivityEntry, 'atMs' | 'isEarlier'> {
  readonly code?: string;
  problem?: string | null;
  readonly events: LoggedEvent[];
  /** The zones at the time of the entry. */
  readonly zones: readonly Zone[];
}

/** The maximum number of entries. Older entries are dropped. */
const ENTRY_COUNT_MAX = 500;
/** The maximum length of an entry's code, limited because any local process can add entries. */
const TEXT_LENGTH_MAX = 10_000;
/** For this long, an entry about links takes in the same change to further links. */
const MERGE_MS = 2000;
/** For this long, an entry about many nodes takes in the same event on further nodes. */
const RUN_MS = 10_000;

export class ActivityLog {
  private readonly time: Clocks;
  private readonly zones: () => readonly Zone[];
  private readonly entries: StoredEntry[] = [];
  /** For each action in flight, the function that recognizes its effects. */
  private readonly actions = new Map<StoredEntry, (event: LoggedEvent) => boolean>();
  private readonly formatted = new WeakMap<StoredEntry, ActivityEntry>();
  private isRead = false;
  /** Unsubscribes from the cluster's events. */
  readonly close: () => void;

  constructor(
    events: Pick<ClusterEvents, 'follow'>,
    time: Clocks,
    zones: () => readonly Zone[] = () => [],
  ) {
    this.time = time;
    this.zones = zones;
    const { earlier, stop } = events.follow((event) => this.onEvent(event));
    this.close = stop;
    for (const event of earlier) {
      // The normal startup of the cluster is not logged.
      if (event.type !== 'up' || this.entries.length > 0) this.onEvent(event, true);
    }
  }

  /** Returns all entries, oldest first, or `null` if nothing has changed since the last call. */
  readChanged(): readonly ActivityEntry[] | null {
    if (this.isRead) return null;
    this.isRead = true;
    return this.entries.map((entry) => {
      if (!this.formatted.has(entry)) this.formatted.set(entry, format(entry));
      return this.formatted.get(entry)!;
    });
  }

  /**
   * Makes the next {@link readChanged} return all entries, for example after a browser has missed
   * some.
   */
  markUnread(): void {
    this.isRead = false;
  }

  /**
   * Runs an action, and logs its equivalent code and its outcome.
   *
   * @param isEffect Recognizes the events that the action causes.
   */
  async record<T>(
    code: string,
    work: () => Promise<T>,
    isEffect: (event: LoggedEvent) => boolean,
  ): Promise<T> {
    const entry = this.add({ code: code.slice(0, TEXT_LENGTH_MAX) });
    this.actions.set(entry, isEffect);
    try {
      const result = await work();
      entry.problem = null;
      return result;
    } catch (error) {
      entry.problem = messageOf(error);
      throw error;
    } finally {
      this.actions.delete(entry);
      this.onChanged(entry);
    }
  }

  private onEvent(event: LoggedEvent, isEarlier = false): void {
    // A store that opened without problems is not logged, because the node's `up` event already
    // covers it.
    if (event.type === 'store' && event.detail === '') return;
    if ('links' in event && event.links.length === 0) return;
    const action = [...this.actions].find(([, isEffect]) => isEffect(event))?.[0];
    if (action === undefined && this.addToRun(event)) return;
    const last = this.entries.at(-1);
    const isOpen = last?.code === undefined && this.time.wallMs - (last?.atMs ?? 0) < MERGE_MS;
    const candidate = action ?? (isOpen ? last : undefined);
    const merged = mergeLinks(candidate?.events.at(-1), event);
    const entry = merged === null ? (action ?? this.add({ isEarlier })) : candidate!;
    if (merged !== null) entry.events.pop();
    entry.events.push(merged ?? event);
    this.onChanged(entry);
  }

  /**
   * Keeps a long run of the same event on different nodes in one entry, so that the failure of a
   * large zone does not fill the log. Returns false if the event needs an entry of its own.
   */
  private addToRun(event: LoggedEvent): boolean {
    const { entries, time } = this;
    const start =
      1 +
      entries.findLastIndex(
        ({ code, atMs, events }) =>
          code !== undefined || time.wallMs - atMs > RUN_MS || !isRepeatOf(events, event),
      );
    const run = entries.slice(start).flatMap(({ events }) => events);
    if (run.length < LIST_LENGTH_MAX) return false;
    entries.splice(start, entries.length, { ...entries[start]!, events: [...run, event] });
    this.markUnread();
    return true;
  }

  private add(fields: Pick<StoredEntry, 'code' | 'isEarlier'>): StoredEntry {
    const entry = { ...fields, atMs: this.time.wallMs, events: [], zones: this.zones() };
    this.entries.push(entry);
    if (this.entries.length > ENTRY_COUNT_MAX) this.actions.delete(this.entries.shift()!);
    this.markUnread();
    return entry;
  }

  private onChanged(entry: StoredEntry): void {
    this.formatted.delete(entry);
    this.markUnread();
  }
}

const NO_FAULTS: readonly string[] = [
  'store',
  'copies',
  'folder',
  'disks',
  'voided',
  'repaired',
  'records-lost',
];

function format({ code, events, zones, ...stored }: StoredEntry): ActivityEntry {
  const rest = { ...stored, isFault: events.some(({ type }) => !NO_FAULTS.includes(type)) };
  // An action on many nodes, such as a restart, alternates between types of events.
  const byType = [...Map.groupBy(events, ({ type }) => type).values()];
  const hasRun = byType.some((group) => group.length > LIST_LENGTH_MAX);
  const effects = describeEvents(hasRun ? byType.flat() : events, zones);
  return code === undefined
    ? { ...rest, text: effects.join('; '), isCode: false }
    : { ...rest, text: code, isCode: true, effects };
}

/**
 * Combines two events that make the same change to links, or returns `null`. A fault between two
 * zones arrives as one event for each link.
 */
function mergeLinks(first: LoggedEvent | undefined, next: LoggedEvent): LoggedEvent | null {
  if (first?.type !== next.type || !('links' in first) || !('links' in next)) return null;
  if (JSON.stringify(first.settings) !== JSON.stringify(next.settings)) return null;
  return { ...first, links: first.links.concat(next.links) };
}
