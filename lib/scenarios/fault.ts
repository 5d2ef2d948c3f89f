/**
 * A fault, or its removal, as a value. The REPL, timelines, chaos and shrinking all pass these, and only this file
 * knows their text. A fault keeps the names of zones, which are resolved when it is applied (`apply-fault.ts`).
 *
 * Invariant: parsing the text of a fault returns an equal fault.
 */
import { shorten } from '../core/base/check.ts';
import { faultNameIn } from '../core/base/fault-names.ts';
import { DISK_DELAY_MS_MAX } from '../core/config/disk-delay.ts';
import { parseDurationMs } from '../terminal/duration.ts';
import { InputError } from '../terminal/exit.ts';
import { parseSettings } from '../terminal/settings.ts';
import { type Names, splitNames } from './topology.ts';

type NamedType = 'power-loss' | 'restart' | 'wipe' | 'corrupt' | 'thaw' | 'isolate';

/** Delays the fault of an instance until one of its next calls or requests, of which the first is number 1. */
export interface Trigger {
  /** `before` means that the call is not sent, and `after` that the instance has not seen its result. */
  readonly when: 'before' | 'after';
  readonly call: number;
}

const SKEW_MS_MAX = 365 * 24 * 3600 * 1000;

export type Fault =
  | { readonly type: NamedType; readonly names: Names }
  | {
      readonly type: 'kill' | 'freeze' | 'reset';
      readonly names: Names;
      readonly trigger?: Trigger;
    }
  | { readonly type: 'slow-disk' | 'skew'; readonly names: Names; readonly ms: number }
  | { readonly type: 'partition'; readonly groups: readonly Names[] }
  | {
      readonly type: 'link';
      readonly from: Names;
      readonly to: Names;
      readonly settings: Readonly<Record<string, unknown>>;
    }
  | { readonly type: 'full-disk'; readonly names: Names; readonly isFull: boolean }
  | { readonly type: 'server-faults'; readonly settings: Readonly<Record<string, unknown>> }
  | { readonly type: 'heal' };

/** The faults that only the simulation of a workload module has. A `reset` without names applies to all connections. */
export const SIMULATED_TYPES = ['reset', 'server-faults', 'power-loss', 'full-disk'] as const;

export type SimulatedFault = Fault & { readonly type: (typeof SIMULATED_TYPES)[number] };

export function isSimulatedFault(fault: Fault): fault is SimulatedFault {
  return SIMULATED_TYPES.some((type) => type === fault.type);
}

/** The process that runs the nodes of a simulated module with `start`. */
export const HOST = 'host';

/** A command with its arguments, of which the last may have several words. */
export interface Words {
  readonly name: string;
  readonly words: readonly string[];
}

/**
 * Returns the fault that a command stands for, or `undefined` for any other command.
 *
 * @throws {InputError} if an argument is invalid
 */
export function parseFault({ name, words }: Words): Fault | undefined {
  const [first = '', second = '', third = ''] = words;
  // With one argument, `pause` and `resume` concern nodes instead of a ring change.
  if ((name === 'pause' || name === 'resume') && words.length !== 1) return undefined;
  const type = name === 'resume' ? 'thaw' : faultNameIn('command', name);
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

export function wordsOf(fault: Fault): Words {
  const name = fault.type;
  switch (fault.type) {
    case 'heal':
    case 'power-loss':
      return { name, words: [] };
    case 'full-disk':
      return { name, words: [`${fault.names}`, ...(fault.isFull ? [] : ['off'])] };
    case 'server-faults':
      return { name, words: [formatSettings(fault.settings) || 'off'] };
    case 'partition':
      return { name, words: [fault.groups.join('|')] };
    case 'link':
      return { name, words: [`${fault.from}`, `${fault.to}`, formatSettings(fault.settings)] };
    case 'reset':
    case 'kill':
    case 'freeze': {
      const { names, trigger } = fault;
      return {
        name,
        words: [`${names}`, ...(trigger ? [`${trigger.when} call ${trigger.call}`] : [])],
      };
    }
    case 'skew':
    case 'slow-disk':
      return { name, words: [`${fault.names}`, fault.ms === 0 ? '0' : `${fault.ms}ms`] };
    default:
      return { name, words: [`${fault.names}`] };
  }
}

export function formatFault(fault: Fault): string {
  const { name, words } = wordsOf(fault);
  return [name, ...words].join(' ').trimEnd();
}

function formatSettings(settings: object): string {
  return Object.entries(settings)
    .map((pair) => pair.join('='))
    .join(' ');
}

/** Returns the event that removes a fault, or `null` if the argument is itself such an event. */
export function undoOf(fault: Fault): Fault | null {
  switch (fault.type) {
    case 'kill':
    case 'wipe':
    case 'corrupt':
      return { type: 'restart', names: fault.names };
    case 'freeze':
      return { type: 'thaw', names: fault.names };
    case 'skew':
    case 'slow-disk':
      return fault.ms === 0 ? null : { ...fault, ms: 0 };
    case 'full-disk':
      return fault.isFull ? { ...fault, isFull: false } : null;
    case 'server-faults':
      return Object.keys(fault.settings).length === 0 ? null : { ...fault, settings: {} };
    default:
      return isOfNetwork(fault) ? { type: 'heal' } : null;
  }
}

/** True for a fault that `heal` removes. */
export function isOfNetwork({ type }: Fault): boolean {
  return type === 'partition' || type === 'isolate' || type === 'link';
}

/** Returns the names whose own state a fault changes. A fault of the network has none. */
export function victimsOf(fault: Fault): Names {
  return 'names' in fault && !isOfNetwork(fault) ? fault.names : [];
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
