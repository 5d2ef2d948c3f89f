/** Reads the events of a timeline from `--at` and `--timeline`, and checks their syntax. */
import { shorten } from '../../core/base/check.ts';
import { suggestion } from '../../core/base/suggestion.ts';
import { messageOf, quote } from '../../core/errors.ts';
import { CHAOS_SECONDS, type ChaosRequest, parseChaos } from '../../faults/chaos.ts';
import { type Fault, SIMULATED_TYPES } from '../../faults/fault.ts';
import { parseFault, parseSimulatedFault } from '../../faults/parse-fault.ts';
import { faultAt } from '../../faults/player.ts';
import { type ParsedCommand, withoutComment } from '../../local-cluster/repl/parse.ts';
import { parseCommand } from '../../local-cluster/repl/repl.ts';
import { InputError } from '../../terminal/exit.ts';
import { readText, type TextFormat } from '../../terminal/input/text-input.ts';
import { formatCount } from '../../terminal/output.ts';
import type { BenchArguments } from '../options/arguments.ts';
import { benchDefaults, parseSeconds } from '../options/defaults.ts';
import { parseRate, type RateChange } from './rate-events.ts';

export interface TimelineEvent extends ParsedCommand {
  /** The scheduled time, in seconds after the warm-up. */
  readonly atSeconds: number;
  /** The REPL command with its arguments. */
  readonly command: string;
  /** The option or line that defines the event, for error messages. */
  readonly origin: string;
  /** The change of the load, if the event is `rate`. */
  readonly rate?: RateChange;
  readonly fault?: Fault | undefined;
  /** The request of the event `chaos`. Every event without this, a fault or a rate is played as a REPL command. */
  readonly chaos?: ChaosRequest;
  /** True if `chaos` has drawn the event. */
  readonly isDrawn?: boolean;
}

/** The commands of a timeline. The REPL's other commands only read state or need a user. */
const COMMAND_NAMES: readonly string[] = [
  ...['kill', 'restart', 'wipe', 'freeze', 'thaw', 'slow-disk', 'skew'],
  ...['partition', 'isolate', 'link', 'block', 'unblock', 'heal', 'quorum'],
  ...['join', 'leave', 'replace', 'remove', 'weight', 'rack', 'plan', 'commit'],
  ...['pause', 'resume', 'cancel', 'repair', 'backup', 'rate', 'chaos'],
  ...SIMULATED_TYPES,
];

const FORMAT: TextFormat = {
  what: 'the timeline',
  advice: 'Save it as plain text with one event per line, such as "10s kill b".',
  lineBytesMax: 2 ** 16,
};

const FILE_BYTES_MAX = 2 ** 20;
const EVENT_COUNT_MAX = 10_000;

/**
 * Returns the events in the order of their times, or `null` if the options define no timeline.
 * Simultaneous events keep their order, with those from the file first.
 * @throws {InputError} if the file cannot be read or an event is invalid
 */
export async function readTimeline(
  given: Partial<BenchArguments>,
): Promise<TimelineEvent[] | null> {
  const { at = [], timeline } = given;
  if (at.length === 0 && timeline === undefined) return null;
  return [
    ...(timeline === undefined ? [] : await readFile(timeline)),
    ...at.map((text) => parseEvent(text, `--at ${JSON.stringify(shorten(text))}`)),
  ].sort((a, b) => a.atSeconds - b.atSeconds);
}

/** Returns the default duration of a run, which leaves time to observe the last event's effect. */
export function defaultDurationOf(events: readonly TimelineEvent[]): number {
  const last = events.findLast(({ rate }) => rate !== undefined);
  const rampEndSeconds = last === undefined ? 0 : last.atSeconds + last.rate!.overSeconds;
  const endSeconds = Math.max(
    rampEndSeconds,
    ...events.map(
      ({ atSeconds, chaos }) => atSeconds + (chaos ? (chaos.seconds ?? CHAOS_SECONDS) : 0),
    ),
  );
  return Math.ceil(endSeconds) + benchDefaults.durationSeconds;
}

async function readFile(file: string): Promise<TimelineEvent[]> {
  const lines = (await readText(file, FORMAT, FILE_BYTES_MAX)).split('\n');
  const events = lines.flatMap((line, index) => {
    const text = withoutComment(line);
    return text === '' ? [] : [parseEvent(text, `Line ${index + 1} of ${quote(file)}`)];
  });
  if (events.length === 0) {
    throw new InputError(
      `The timeline ${quote(file)} has no events. Write one event per line, such as "10s kill b".`,
    );
  }
  if (events.length > EVENT_COUNT_MAX) {
    throw new InputError(
      `The timeline ${quote(file)} has more than ${formatCount(EVENT_COUNT_MAX)} events. Split it into several runs.`,
    );
  }
  return events;
}

export function parseEvent(text: string, origin: string): TimelineEvent {
  try {
    // The time may contain spaces, as in `1m 30 s`, and no command starts with a digit.
    const [, time = '', command = ''] =
      /^(\S+(?:\s+(?:\d\S*|[a-zµμ]s?|(?:m?sec|mi|hr|hour)[a-z]*)(?=\s))*)\s+(.+)$/s.exec(
        text.trim(),
      ) ?? [];
    const atSeconds = parseTime(time);
    const [name = '', ...words] = command.split(/\s+/);
    checkName(name);
    const simulated = parseSimulatedFault(command);
    if (simulated !== undefined) return { ...faultAt(atSeconds, simulated), origin };
    const parsed = name === 'rate' ? { name, words } : parseWithTrigger(command);
    const event = {
      ...parsed,
      atSeconds,
      command: [parsed.name, ...parsed.words].join(' '),
      origin,
    };
    if (parsed.name === 'rate') return { ...event, rate: parseRate(command) };
    if (parsed.name !== 'chaos') return { ...event, fault: parseFault(parsed) };
    const chaos = parseChaos(parsed.words[0] ?? '');
    if (chaos.kinds?.includes('corrupt'))
      throw new InputError('A timeline cannot corrupt files. Use `wipe`.');
    return { ...event, chaos };
  } catch (error) {
    throw eventError(origin, error);
  }
}

/** Parses a REPL command. In a timeline, `kill` and `freeze` can also wait for a call of an instance. */
function parseWithTrigger(command: string): ParsedCommand {
  const [, own, trigger] =
    /^((?:kill|freeze)\s+\S+)\s+((?:before|after)\b.*)$/s.exec(command) ?? [];
  const { name, words } = parseCommand(own ?? command);
  return { name, words: trigger === undefined ? words : [...words, trigger] };
}

function parseTime(text: string): number {
  try {
    return parseSeconds(text);
  } catch {
    throw new InputError(
      'An event must have a time, such as 500ms, 10s or 2m, and then a command, as in "10s kill b".',
    );
  }
}

function checkName(name: string): void {
  if (COMMAND_NAMES.includes(name)) return;
  const advice = suggestion(name, COMMAND_NAMES) || `Use one of ${COMMAND_NAMES.join(', ')}.`;
  throw new InputError(`A timeline has no command \`${shorten(name)}\`. ${advice}`);
}

/** Returns an error that names the event to which `cause` applies. */
export function eventError(origin: string, cause: unknown): InputError {
  return new InputError(`${origin}: ${messageOf(cause)}`, { cause });
}
