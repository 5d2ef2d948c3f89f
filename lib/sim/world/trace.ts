/**
 * A run as text. There is a line for each message, commit, start and stop of a node, for each
 * message that a link delayed or lost, and for what the nemesis and the workload do. A line has the
 * step, the virtual milliseconds, and what happened:
 *
 *     412       31.250  b > c  ReplicaPut …
 *
 * Most of what happens tells a reader nothing, because nodes never sleep. Such lines are noise, and
 * left out: heartbeats, turns in which nothing else happened, and notes that nodes keep for
 * themselves. Each has a word by which a filter can ask for it: the kind of the message, `turn`, or
 * `noted`.
 *
 * Invariant: equal runs give equal traces, and a run with a trace is the same as one without.
 */
import { decodeHint } from '../../../actors/replica/hint-table.ts';
import { messageOf } from '../../core/errors.ts';
import type { Verdict, VerdictEvent } from '../../core/network/observers.ts';
import {
  describe,
  describeAddress,
  describeKey,
  describeRecord,
} from '../../core/protocol/describe.ts';
import { isHeartbeat } from '../../core/protocol/heartbeat.ts';
import { kindName, type Message, MessageKind } from '../../core/protocol/messages.ts';
import type { CommittedPut } from '../disk/disk-file.ts';
import type { NodeEvent, WorldObserver } from './observers.ts';

/** Where a run is. A `World` has both. */
interface TraceClock {
  readonly stepCount: number;
  readonly nowMs: number;
}

/**
 * Decides whether a trace keeps a line.
 *
 * @param noise The word by which to ask for a line that is noise; else `null`
 */
export type TraceFilter = (text: string, noise: string | null) => boolean;

const withoutNoise: TraceFilter = (_, noise) => noise === null;

/**
 * Keeps lines that contain one of several texts, and noise that is asked for by its word.
 *
 * @param filter Texts separated by commas, in upper or lower case. If there is none, all lines but
 * noise are kept.
 */
export function createTraceFilter(filter: string): TraceFilter {
  const texts = filter
    .toLowerCase()
    .split(',')
    .map((text) => text.trim())
    .filter((text) => text !== '');
  if (texts.length === 0) return withoutNoise;
  return (text, noise) => {
    const lower = (noise ?? text).toLowerCase();
    return texts.some((wanted) => lower.includes(wanted));
  };
}

interface MessageTraceOptions {
  /** Takes a line, without its end. */
  readonly write: (line: string) => void;
  /** Is given lines without step and time. @default everything but noise */
  readonly filter?: TraceFilter;
}

/** Writes the trace of one world. */
export class MessageTrace {
  /** Pass this observer to the world when you open it. */
  readonly observer: WorldObserver;
  private readonly write: (line: string) => void;
  private readonly filter: TraceFilter;
  /** All 0 until {@link follow}: nodes start while their world is still being made. */
  private clock: TraceClock = { stepCount: 0, nowMs: 0 };
  /**
   * The line of the present turn, which is written only if something else happens in the same step.
   */
  private turn: string | null = null;
  private turnStep = 0;

  constructor({ write, filter = withoutNoise }: MessageTraceOptions) {
    this.write = write;
    this.filter = filter;
    this.observer = {
      onMessage: ({ source, target, message }) => {
        const text = `${describeAddress(source)} > ${describeAddress(target)}  ${describe(message)}`;
        this.log(text, isQuiet(message) ? kindName(message.kind) : null);
      },
      onVerdict: (event) => this.logVerdict(event),
      onTurn: (thread) => this.logTurn(`thread ${thread}  turn`),
      onCommitted: (node, puts) => {
        for (const put of puts) {
          const text = `${describeAddress(node)}  ${describePut(put)}`;
          this.log(text, put.space === 'notes' ? 'noted' : null);
        }
      },
      onNode: (event) => this.log(`${describeAddress(event.node)}  ${describeNodeEvent(event)}`),
    };
  }

  /** From now on lines have the step and the time of this world. */
  follow(clock: TraceClock): void {
    this.clock = clock;
  }

  /**
   * Adds a line, such as for a fault or a request.
   *
   * @param noise The word by which to ask for it, if it is noise
   */
  log(text: string, noise: string | null = null): void {
    if (!this.filter(text, noise)) return;
    const { stepCount } = this.clock;
    if (this.turn !== null && this.turnStep === stepCount) this.writeLine(this.turn);
    this.turn = null;
    this.writeLine(text);
  }

  private writeLine(text: string): void {
    const { stepCount, nowMs } = this.clock;
    this.write(`${String(stepCount).padStart(7)} ${nowMs.toFixed(3).padStart(12)}  ${text}`);
  }

  private logTurn(text: string): void {
    if (this.filter(text, 'turn')) {
      this.writeLine(text);
    } else if (this.filter(text, null)) {
      this.turn = text;
      this.turnStep = this.clock.stepCount;
    }
  }

  /** A message that its link delivers at once has a line already. */
  private logVerdict({ source, target, kind, verdict }: VerdictEvent): void {
    if (verdict.type === 'deliver') return;
    const link = `${describeAddress(source)} > ${describeAddress(target)}`;
    const name = kindName(kind);
    this.log(`${link}  ${name} ${describeVerdict(verdict)}`, isHeartbeat(kind) ? name : null);
  }
}

/** A heartbeat, unless it brings news. */
export function isQuiet(message: Message): boolean {
  if (message.kind !== MessageKind.SyncRootsReply) return isHeartbeat(message.kind);
  return message.states.every(({ state }) => state === 'equal');
}

function describePut({ space, partition, key, record }: CommittedPut): string {
  if (space === 'notes') return `noted p${partition} ${key}`;
  const location = `${space === 'hints' ? 'hint ' : ''}p${partition} ${describeKey(key)}`;
  if (record === null) return `removed ${location}`;
  const held = space === 'hints' ? decodeHint(record).record : record;
  return `committed ${location} ${describeRecord(held)}`;
}

function describeVerdict(verdict: Exclude<Verdict, { type: 'deliver' }>): string {
  switch (verdict.type) {
    case 'delay':
      return `delayed by ${verdict.delayMs.toFixed(3)} ms`;
    case 'drop':
      return `dropped: ${verdict.reason}`;
    case 'duplicate':
      return 'duplicated';
    case 'hold':
      return 'held';
  }
}

function describeNodeEvent(event: NodeEvent): string {
  switch (event.type) {
    case 'started': {
      const { status, detail } = event.report;
      return detail === '' ? `started, store ${status}` : `started, store ${status}: ${detail}`;
    }
    case 'stopped':
      return `stopped: ${event.reason}`;
    case 'refused':
      return `not started: ${messageOf(event.error)}`;
  }
}
