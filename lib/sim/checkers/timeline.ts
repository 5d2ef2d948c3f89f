/**
 * The story of a key, for people who read a violation: its writes from beginning to end, and
 * its newest reads. Text is made only for a violation, because a run has many events and mostly no
 * violation.
 *
 * Invariant: lines are in the order in which things happened.
 */
import { describeDot } from '../../core/protocol/describe.ts';
import type { KeyHistory, Read, Write } from './key-history.ts';

/** An event of a key that is neither a write nor a read. */
interface Annotation {
  readonly id: number;
  readonly history: KeyHistory;
  readonly timeMs: number;
  readonly text: string;
}

type TimelineEntry = Write | Read | Annotation;

interface Line {
  /** The number of the event, counted over all keys. */
  readonly at: number;
  readonly timeMs: number;
  readonly text: string;
}

/**
 * Writes, reads and remarks that are kept, of all keys together. One list is quicker than one for
 * each key: it stays in the processor's cache.
 */
const ENTRY_COUNT_MAX = 2 ** 14;

/** More lines would hide what matters. */
const LINE_COUNT_MAX = 32;

export class Timeline {
  private readonly entries: TimelineEntry[] = [];
  private entryCount = 0;

  record(entry: TimelineEntry): void {
    this.entries[this.entryCount++ % ENTRY_COUNT_MAX] = entry;
  }

  /**
   * The newest lines about a key, oldest first. Before them stand older lines about `writes`, the
   * writes in question.
   */
  format(history: KeyHistory, writes: readonly Write[]): string[] {
    const ofKey = this.entries.filter((entry) => entry.history === history);
    const newest = inOrder([...ofKey, ...history.committedWrites()]).slice(-LINE_COUNT_MAX);
    const writeLines = inOrder(writes);
    const older = writeLines.filter(({ at }) => newest.length === 0 || at < newest[0]!.at);
    return [...older, ...newest].map(({ timeMs, text }) => `${timeMs.toFixed(3)} ms  ${text}`);
  }
}

/** The lines of some subjects, in order. A subject that is there twice has its lines once. */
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

/** A write as lines name it: `w17`. */
export function writeName(write: Write): string {
  return `w${write.id}`;
}

export function writeNames(writes: readonly Write[]): string {
  return writes.length === 0 ? 'nothing' : writes.map(writeName).join(' ');
}

/** A read as lines name it, with what it promises. */
export function readName(read: Read): string {
  const kind = read.isRegular
    ? 'a read'
    : `a read ${read.isToken ? 'with a session token' : 'with no consistency guarantee'}`;
  return `${kind}${sessionOf(read)} that started at ${read.beganMs.toFixed(3)} ms`;
}

function sessionOf({ session }: { readonly session: number | null }): string {
  return session === null ? '' : ` in session ${session}`;
}
