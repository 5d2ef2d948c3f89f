/**
 * A fault, or its removal, as a value. The REPL, the web UI, timelines, chaos and the demos all pass these to
 * `apply-fault.ts`. A fault keeps the names of zones, which are resolved when it is applied.
 */
import type { Names } from './topology.ts';

type NamedType = 'power-loss' | 'restart' | 'wipe' | 'corrupt' | 'thaw' | 'isolate';

/** Delays the fault of an instance until one of its next calls or requests, of which the first is number 1. */
export interface Trigger {
  /** `before` means that the call is not sent, and `after` that the instance has not seen its result. */
  readonly when: 'before' | 'after';
  readonly call: number;
}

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
  | { readonly type: 'block' | 'unblock'; readonly from: Names; readonly to: Names }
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
    case 'block':
    case 'unblock':
      return { name, words: [`${fault.from}`, `${fault.to}`] };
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
  return type === 'partition' || type === 'isolate' || type === 'link' || type === 'block';
}

/** Returns the names whose own state a fault changes. A fault of the network has none. */
export function victimsOf(fault: Fault): Names {
  return 'names' in fault && !isOfNetwork(fault) ? fault.names : [];
}
