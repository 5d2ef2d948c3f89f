/**
 * The timeline of a key that accompanies a violation report: the start, commit and outcome of its
 * writes, and its most recent reads. The text is formatted lazily, because a run has many events
 * and usually no violation.
 *
 * Invariant: the lines are in chronological order.
 */
import { describeDot } from '../../../core/protocol/describe.ts';
import type { KeyHistory, Read, Write } from './key-history.ts';

/**
 * A timeline event that is neither a write nor a read, such as a note that the key's durability is
 * no longer checked.
 */
interface Annotation {
  readonly id: number;
  readonly history: KeyHistory;
  readonly timeMs: number;
  readonly text: string;
}

type TimelineEntry = Write | Read | Annotation;

interface Line {
  /** The event number, which orders the events of all keys. */
  readonly at: number;
  readonly timeMs: number;
  readonly text: string;
}

/**
 * The capacity of the circular buffer of entries. All keys share one buffer, which stays in
 * the CPU cache and is therefore faster than one buffer per key.
 */
const ENTRY_COUNT_MAX = 2 ** 14;

/** The maximum number of recent lines in a timeline. More lines would obscure the relevant ones. */
const LINE_COUNT_MAX = 32;

export class Timeline {
  private readonly entries: TimelineEntry[] = [];
  private entryCount = 0;

  record(entry: TimelineEntry): void {
    this.entries[this.entryCount++ % ENTRY_COUNT_MAX] = entry;
  }

  /**
   * Returns the most recent lines about a key, oldest first. They are preceded by any older lines
   * about `writes`, which are the writes involved in the violation.
   */
  format(history: KeyHistory, writes: readonly Write[]): string[] {
    const ofKey = this.entries.filter((entry) => entry.history === history);
    const newest = inOrder([...ofKey, ...history.committedWrites()]).slice(-LINE_COUNT_MAX);
    const writeLines = inOrder(writes);
    const older = writeLines.filter(({ at }) => newest.length === 0 || at < newest[0]!.at);
    return [...older, ...newest].map(({ timeMs, text }) => `${timeMs.toFixed(3)} ms  ${text}`);
  }
}

/** Returns the lines of the entries in chronological order. Duplicate entries are ignored. */
function inOrder(entries: readonly TimelineEntry[]): Line[] {
  return Array.from(new Set(entries), linesOf)
    .flat()
    .sort((a, b) => a.at - b.at);
}

function linesOf(entry: TimelineEntry): Line[] {
  if ('text' in entry) return [{ at: entry.id, timeMs: entry.timeMs, text: entry.text }];
  return 'isRegular' in entry ? linesOfRead(entry) : linesOfWrite(entry);
}

function linesOfRead(read: Read): Line[] {
  const { endedAt, endedMs, outcome, seen } = read;
  const end = { pending: 'is in flight', ok: `returns ${writeNames(seen)}`, fail: 'fails' }[
    outcome
  ];
  return [{ at: endedAt, timeMs: endedMs, text: `${readName(read)} ${end}` }];
}

function linesOfWrite(write: Write): Line[] {
  const { id, seen, dot, outcome, isDelete, size } = write;
  const what = isDelete ? 'a delete' : `a put of ${size} bytes`;
  const beginning = `starts${sessionOf(write)}: ${what}, with ${writeNames(seen)} in its context`;
  const lines = [{ at: id, timeMs: write.beganMs, text: `${writeName(write)} ${beginning}` }];
  if (dot !== null) {
    const text = `${writeName(write)} is committed as ${describeDot(dot)}`;
    lines.push({ at: write.boundAt, timeMs: write.boundMs, text });
  }
  if (outcome !== 'pending') {
    const text = `${writeName(write)} ${endings[outcome]}`;
    lines.push({ at: write.endedAt, timeMs: write.endedMs, text });
  }
  return lines;
}

const endings = {
  ok: 'is acknowledged',
  fail: 'fails and is definitely not applied',
  info: 'fails, but may have been applied',
} as const;

/** Returns the name of a write in reports, such as `w17`. */
export function writeName(write: Write): string {
  return `w${write.id}`;
}

export function writeNames(writes: readonly Write[]): string {
  return writes.length === 0 ? 'nothing' : writes.map(writeName).join(' ');
}

/** Describes a read for reports, including its consistency guarantee, session and start time. */
export function readName(read: Read): string {
  const kind = read.isRegular
    ? 'a read'
    : `a read ${read.isToken ? 'with a session token' : 'with no consistency guarantee'}`;
  return `${kind}${sessionOf(read)} that started at ${read.beganMs.toFixed(3)} ms`;
}

function sessionOf({ session }: { readonly session: number | null }): string {
  return session === null ? '' : ` in session ${session}`;
}
