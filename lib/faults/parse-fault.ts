/**
 * Parses the faults of the REPL and of timelines.
 *
 * Invariant: parsing the text that `formatFault` returns for a fault yields an equal fault.
 */
import { shorten } from '../core/base/check.ts';
import { DISK_DELAY_MS_MAX } from '../core/config/disk-delay.ts';
import { parseDurationMs } from '../terminal/duration.ts';
import { InputError } from '../terminal/exit.ts';
import { parseSettings } from '../terminal/settings.ts';
import { type Fault, HOST, type Trigger, type Words } from './fault.ts';
import { type Names, splitNames } from './topology.ts';

const SKEW_MS_MAX = 365 * 24 * 3600 * 1000;

/**
 * Returns the fault that a command stands for, or `undefined` for any other command.
 *
 * @throws {InputError} if an argument is invalid
 */
export function parseFault({ name: type, words }: Words): Fault | undefined {
  const [first = '', second = '', third = ''] = words;
  switch (type) {
    case 'kill':
    case 'freeze':
      return { type, names: splitNames(first), ...(second && { trigger: parseTrigger(second) }) };
    case 'skew':
      return { type, names: splitNames(first), ms: parseSkew(second) };
    case 'restart':
    case 'wipe':
    case 'corrupt':
    case 'thaw':
    case 'isolate':
      return { type, names: splitNames(first) };
    case 'slow-disk':
      return { type, names: splitNames(first), ms: parseDiskDelay(second) };
    case 'partition':
      return { type, groups: parseGroups(first) };
    case 'link':
      return {
        type,
        from: splitNames(first),
        to: splitNames(second),
        settings: parseSettings(third),
      };
    case 'block':
    case 'unblock':
      return { type, from: splitNames(first), to: splitNames(second) };
    case 'heal':
      return { type };
    default:
      return undefined;
  }
}

/**
 * Returns the fault that a command of a simulation stands for, or `undefined` for any other command.
 *
 * @throws {InputError} if an argument is invalid
 */
export function parseSimulatedFault(command: string): Fault | undefined {
  const [type, first = '', ...others] = command
    .trim()
    .replace(/\s*,\s*/g, ',')
    .split(/\s+/);
  const rest = others.join(' ');
  switch (type) {
    case 'reset':
      return {
        type,
        names: first ? splitNames(first) : [],
        ...(rest && { trigger: parseTrigger(rest) }),
      };
    case 'power-loss':
      if (first === '' || (first === HOST && rest === '')) return { type, names: [HOST] };
      throw new InputError('`power-loss` strikes all nodes, and takes no argument.');
    case 'full-disk':
      if (first !== '' && (rest === '' || rest === 'off'))
        return { type, names: splitNames(first), isFull: rest === '' };
      throw new InputError(
        'Expected nodes, as in "full-disk a,b", and then `off` to free their disks.',
      );
    case 'server-faults':
      if (first === '')
        throw new InputError('Expected rates, as in "server-faults lostAnswers=0.3", or `off`.');
      return { type, settings: first + rest === 'off' ? {} : parseSettings(`${first} ${rest}`) };
    default:
      return undefined;
  }
}

function parseTrigger(text: string): Trigger {
  const [, when, call] = /^(before|after)\s+call\s+([1-9]\d{0,8})$/.exec(text) ?? [];
  if (when === 'before' || when === 'after') return { when, call: Number(call) };
  throw new InputError(
    `Expected \`before call\` or \`after call\` and a number from 1, as in "kill app-1 after call 2", but got ${JSON.stringify(shorten(text))}.`,
  );
}

/** Parses the offset of `skew` into whole milliseconds, which are also the unit of a plain number. */
export function parseSkew(text: string): number {
  const ms = Math.round(parseDurationMs(text.replace(/^[+-]/, ''), 'ms'));
  if (ms <= SKEW_MS_MAX) return text.startsWith('-') && ms > 0 ? -ms : ms;
  throw new InputError(
    `Invalid offset ${JSON.stringify(shorten(text))}. Use a duration of at most a year, such as 2s for a clock that is ahead, -2s for one that is behind, or 0 to reset it.`,
  );
}

/** Parses the argument of `partition`, such as `zone-1|b,c`. */
function parseGroups(text: string): Names[] {
  const lists = text.split('|');
  if (lists.every((list) => !/[^\s,]\s+[^\s,]/.test(list))) return lists.map(splitNames);
  throw new InputError(
    'Separate the nodes of a group with commas and the groups with `|`, as in `partition a,b|c`.',
  );
}

/**
 * Parses the delay of `slow-disk` into milliseconds, which are also the unit of a plain number.
 * @throws {InputError} if the text is not a duration, or exceeds the limit
 */
export function parseDiskDelay(text: string): number {
  const delayMs = parseDurationMs(text, 'ms');
  if (delayMs <= DISK_DELAY_MS_MAX) return delayMs;
  throw new InputError(
    `Invalid delay ${JSON.stringify(shorten(text))}. Use a duration of at most ${DISK_DELAY_MS_MAX / 1000}s, such as 200ms, or 0 to remove the delay.`,
  );
}
