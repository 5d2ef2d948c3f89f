/**
 * The debug log of a run. It has a line for each message, commit, node start and stop, delayed or
 * dropped message, injected fault and workload request. Each line has the step, the virtual time in
 * milliseconds, and the event:
 *
 *     412       31.250  b > c  ReplicaPut …
 *
 * Nodes are never completely idle, so most events are noise, which is omitted by default:
 * heartbeats, turns in which nothing else happened, and writes of a node's own metadata. A filter
 * can enable each kind of noise by its keyword, which is the message kind, `turn` or `noted`.
 *
 * Invariant: identical runs give identical traces, and tracing does not affect a run.
 */
import { decodeHint } from '../../../../actors/replica/hint-table.ts';
import { messageOf } from '../../../core/errors.ts';
import type { Verdict, VerdictEvent } from '../../../core/network/observers.ts';
import {
  describe,
  describeAddress,
  describeKey,
  describeRecord,
} from '../../../core/protocol/describe.ts';
import { isHeartbeat } from '../../../core/protocol/heartbeat.ts';
import { kindName, type Message, MessageKind } from '../../../core/protocol/messages.ts';
import type { CommittedPut } from '../../shared/disk/disk-file.ts';
import type { NodeEvent, WorldObserver } from './observers.ts';

/** The current step and virtual time of a run. A `World` implements this interface. */
interface TraceClock {
  readonly stepCount: number;
  readonly nowMs: number;
}

/**
 * Returns true if a trace should include a line.
 * @param noise For a routine line that is hidden by default, such as a heartbeat, the keyword that
 * enables it. It is `null` for other lines.
 */
export type TraceFilter = (text: string, noise: string | null) => boolean;

const withoutNoise: TraceFilter = (_, noise) => noise === null;

/**
 * Creates a trace filter that keeps the lines that contain any of the given substrings. A routine
 * line that is hidden by default (noise) is kept only if its keyword contains one.
 * @param filter Comma-separated, case-insensitive substrings. If it is empty, all lines except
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
  /** Receives each line of the trace, without a trailing newline. */
  readonly write: (line: string) => void;
  /**
   * Selects the lines to write. It sees them without their step and time. @default all lines except
   * routine ones, such as heartbeats
   */
  readonly filter?: TraceFilter;
}

/** Writes the trace of one world. */
export class MessageTrace {
  /** Pass this observer to the world when you open it. */
  readonly observer: WorldObserver;
  private readonly write: (line: string) => void;
  private readonly filter: TraceFilter;
  /**
   * The source of each line's step and time. Both are 0 until {@link follow} is called, because
   * nodes start inside the world's constructor.
   */
  private clock: TraceClock = { stepCount: 0, nowMs: 0 };
  /**
   * The deferred trace line that announces a thread's turn (one batch of messages and timers). It
   * is written only if another line follows in the same step.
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

  /** Makes all later trace lines take their step and virtual time from `clock`. */
  follow(clock: TraceClock): void {
    this.clock = clock;
  }

  /**
   * Adds a line to the trace, for example for a fault or a request.
   * @param noise For a routine line that is hidden by default, the filter keyword that enables it.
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

  /**
   * Logs what a link did with a message, such as delaying or dropping it. Immediate deliveries are
   * skipped, because the message has its own line.
   */
  private logVerdict({ source, target, kind, verdict }: VerdictEvent): void {
    if (verdict.type === 'deliver') return;
    const link = `${describeAddress(source)} > ${describeAddress(target)}`;
    const name = kindName(kind);
    this.log(`${link}  ${name} ${describeVerdict(verdict)}`, isHeartbeat(kind) ? name : null);
  }
}

/**
 * Returns true if the message is a heartbeat, or an anti-entropy reply that reports no difference.
 */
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
