/**
 * Runs the events of a timeline at their times, and records when each one started and how it ended.
 *
 * Invariant: commands run one at a time and in order, so `wipe b` finishes before `restart b` starts.
 * Only maintenance commands, which can take minutes, run in the background.
 */
import { messageOf } from '../core/errors.ts';
import { round } from '../terminal/output.ts';
import { type Fault, formatFault, type Words, wordsOf } from './fault.ts';

/** A fault or another command, with its time. */
export interface TimedCommand {
  readonly atSeconds: number;
  readonly name: string;
  /** The command with its arguments. */
  readonly command: string;
}

export interface TimedFault extends TimedCommand, Words {
  readonly fault: Fault;
}

export function faultAt(atSeconds: number, fault: Fault): TimedFault {
  return { atSeconds, ...wordsOf(fault), command: formatFault(fault), fault };
}

const BACKGROUND_COMMANDS: readonly string[] = ['repair', 'backup'];

/** An event that starts more than this long after its scheduled time is reported as late. */
const LATE_SECONDS = 0.25;

/** The outcome of an event. All times are in seconds after the start of the timeline. */
export interface EventReport {
  readonly atSeconds: number;
  readonly command: string;
  /** The time at which the command started, or `null` if the run ended first. */
  startedSeconds: number | null;
  finishedSeconds: number | null;
  /** The error message if the command failed, or `null`. */
  error: string | null;
}

export interface PlayerHost<Event extends TimedCommand = TimedCommand> {
  nowSeconds(): number;
  /** Waits for at most the given time. It resolves early when the run ends. */
  sleep(seconds: number): Promise<void>;
  hasEnded(): boolean;
  execute(event: Event): Promise<unknown>;
}

/** Returns the report of an event that has not started yet. */
export function reportOf({ atSeconds, command }: TimedCommand): EventReport {
  return { atSeconds, command, startedSeconds: null, finishedSeconds: null, error: null };
}

export class Player<Event extends TimedCommand> {
  readonly reports: readonly EventReport[];
  private readonly events: readonly Event[];
  private readonly repairs: Promise<void>[] = [];

  constructor(events: readonly Event[]) {
    this.events = events;
    this.reports = events.map(reportOf);
  }

  /**
   * Runs the events until the run ends, and waits for those that have started, except for `repair`.
   * A backup must finish first, because restarting a node would discard it. It never rejects.
   */
  async play(host: PlayerHost<Event>): Promise<void> {
    const started: Promise<void>[] = [];
    for (const [index, event] of this.events.entries()) {
      while (!host.hasEnded() && host.nowSeconds() < event.atSeconds) {
        await host.sleep(event.atSeconds - host.nowSeconds());
      }
      if (host.hasEnded()) break;
      const running = runEvent(event, this.reports[index]!, host);
      (event.name === 'repair' ? this.repairs : started).push(running);
      if (!BACKGROUND_COMMANDS.includes(event.name)) await running;
    }
    await Promise.all(started);
  }

  /** Waits for the repairs that have started. It never rejects. */
  async drain(): Promise<void> {
    await Promise.all(this.repairs);
  }
}

async function runEvent<Event extends TimedCommand>(
  event: Event,
  report: EventReport,
  host: PlayerHost<Event>,
): Promise<void> {
  report.startedSeconds = round(host.nowSeconds(), 3);
  try {
    await host.execute(event);
  } catch (error) {
    report.error = messageOf(error);
  }
  report.finishedSeconds = round(host.nowSeconds(), 3);
}

/** Returns how many seconds late an event started, or `null` if it was on time or did not run. */
export function delayOf({ atSeconds, startedSeconds }: EventReport): number | null {
  const delay = (startedSeconds ?? atSeconds) - atSeconds;
  return delay > LATE_SECONDS ? round(delay, 1) : null;
}
