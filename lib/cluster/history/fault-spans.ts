/** Finds out from a cluster's event log which faults were active at which times. */
import { shortList } from '../../core/base/short-list.ts';
import type { DropReason } from '../../core/network/link.ts';
import { defaultLinkSettings, type LinkSettings } from '../../core/network/rules.ts';
import type { TimedEvent } from '../events.ts';

/** What a fault can do to a node, or to a message between two nodes. */
export type Effect =
  | 'down'
  | 'frozen'
  | 'data loss'
  | 'slow disk'
  | 'skew'
  | 'delay'
  | 'hold'
  /** These are the reasons for which the network drops a message. */
  | DropReason;

/** A fault reads as a clause, such as "node a was down". */
export interface FaultSpan {
  readonly noun: 'node' | 'link' | 'message rule' | 'the network';
  readonly subject: string;
  readonly state: string;
  readonly effects: readonly Effect[];
  /** The delay or the skew that the fault adds, as far as it is known. */
  readonly ms?: number;
  /** Says whether a fault of the network applies to the messages of a link. */
  readonly covers?: (from: string, to: string) => boolean;
  readonly startMs: number;
  /** It is infinite while the fault is active. */
  endMs: number;
}

type Fault = Omit<FaultSpan, 'startMs' | 'endMs'>;

/** The faults that now hold a slot, such as the disk of one node. */
type Change = readonly [slot: string, faults: readonly Fault[]];

const NETWORK = 'network ';

/** An exponential jitter rarely exceeds this multiple of its mean. */
const JITTER_FACTOR = 4;

const RULE_EFFECTS = { drop: ['rule'], delay: ['delay'], hold: ['hold'] } as const;

export function faultSpansOf(events: readonly TimedEvent[]): FaultSpan[] {
  const spans: FaultSpan[] = [];
  const active = new Map<string, FaultSpan[]>();
  for (const event of events) {
    const prefix = event.type === 'heal' ? NETWORK : event.type === 'failover' ? '' : null;
    const healed = [...(prefix === null ? [] : active.keys())]
      .filter((slot) => slot.startsWith(prefix!))
      .map((slot): Change => [slot, []]);
    for (const [slot, faults] of [...healed, ...changesOf(event)]) {
      for (const span of active.get(slot) ?? []) span.endMs = event.atMs;
      const times = { startMs: event.atMs, endMs: Number.POSITIVE_INFINITY };
      const begun = faults.map((fault) => ({ ...fault, ...times }));
      active.set(slot, begun);
      spans.push(...begun);
    }
  }
  return spans;
}

function changesOf(event: TimedEvent): Change[] {
  const ofNode = (slot: string, state: string | false, effects: Effect[], ms = 0): Change => {
    const { node } = event as { readonly node: string };
    return [`${slot} ${node}`, state ? [{ noun: 'node', subject: node, state, effects, ms }] : []];
  };
  switch (event.type) {
    case 'down':
    case 'up': {
      const isDown = event.type === 'down' && !['removed', 'has left'].includes(event.reason);
      const state = event.type === 'down' && event.reason === 'wiped' ? 'wiped' : 'down';
      return [ofNode('process', isDown && state, ['down'])];
    }
    case 'wipe':
      return [ofNode('process', 'wiped', ['down', 'data loss'])];
    case 'corrupt':
      return [ofNode('files', 'corrupted', ['data loss'])];
    case 'pause':
    case 'resume':
      return [ofNode('process', event.type === 'pause' && 'frozen', ['frozen'])];
    case 'slow-disk': {
      const state = event.ms > 0 && `slowed by ${event.ms} ms per fsync`;
      return [ofNode('disk', state, ['slow disk'], event.ms)];
    }
    case 'skew-clock': {
      const state = `${Math.abs(event.ms)} ms ${event.ms > 0 ? 'ahead of' : 'behind'} the true time`;
      return [ofNode('clock', event.ms !== 0 && state, ['skew'], event.ms)];
    }
    case 'partition':
      return [[`${NETWORK}partition`, partitionOf(event.groups)]];
    case 'set-default':
    case 'reset-default': {
      const everywhere = { noun: 'the network', subject: '', covers: () => true } as const;
      const faults = 'settings' in event ? faultsOf(event.settings) : [];
      return [[`${NETWORK}default`, faults.map((fault) => ({ ...everywhere, ...fault }))]];
    }
    case 'remove-rule':
      return [[`${NETWORK}rule ${event.id}`, []]];
    case 'rule': {
      const { id, verdict } = event;
      const rule: Fault = {
        ...{ noun: 'message rule', subject: id, state: 'active' },
        effects: RULE_EFFECTS[verdict.type as keyof typeof RULE_EFFECTS] ?? [],
        ms: 'delayMs' in verdict ? verdict.delayMs : 0,
        covers: (from, to) =>
          (event.from?.includes(from) ?? true) && (event.to?.includes(to) ?? true),
      };
      return [[`${NETWORK}rule ${id}`, [rule]]];
    }
    default: {
      if (!('links' in event)) return [];
      const { type, links, settings } = event;
      const slot = type.endsWith('link') ? 'link' : type.endsWith('block') ? 'block' : 'hold';
      const faults: Consequence[] =
        type === 'block'
          ? [{ state: 'blocked', effects: ['partition'] }]
          : type === 'hold'
            ? [{ state: 'held', effects: ['hold'] }]
            : faultsOf(settings);
      return links.map(({ from, to }) => [
        `${NETWORK}${slot} ${from} ${to}`,
        faults.map((fault) => ({
          ...{ noun: 'link', subject: `${from}>${to}`, ...fault },
          covers: (source, target) => source === from && target === to,
        })),
      ]);
    }
  }
}

function partitionOf(given: readonly (readonly string[])[]): Fault[] {
  const groups = given.toSorted((a, b) => a.length - b.length);
  const sideOf = (node: string): number => groups.findIndex((group) => group.includes(node));
  const covers = (from: string, to: string): boolean => sideOf(from) !== sideOf(to);
  const fault = { effects: ['partition'], covers } as const;
  if (groups.length === 2)
    return groups[0]!.map((subject) => ({ ...fault, noun: 'node', subject, state: 'isolated' }));
  const sides = shortList(
    groups.map((group) => shortList(group, ',')),
    ' | ',
  );
  return sides === ''
    ? []
    : [{ ...fault, noun: 'the network', subject: '', state: `split into ${sides}` }];
}

type Consequence = Pick<Fault, 'state' | 'effects' | 'ms'>;

function faultsOf(given: Partial<LinkSettings> = {}): Consequence[] {
  const pairs = Object.entries(given).map((pair) => pair.join('='));
  if (pairs.length === 0) return [];
  const settings = { ...defaultLinkSettings, ...given };
  const { latencyMs, jitterMs, loss, reordering, reorderMs } = settings;
  const isLimited = settings.bandwidthBytesPerSecond !== null;
  const ms = isLimited
    ? Number.POSITIVE_INFINITY
    : latencyMs + JITTER_FACTOR * jitterMs + (reordering > 0 ? reorderMs : 0);
  const effects: Effect[] = [];
  if (loss > 0) effects.push('loss');
  if (ms > 0) effects.push('delay');
  if (isLimited) effects.push('queue');
  return [{ state: `set to ${pairs.join(' ')}`, effects, ms }];
}

/** Returns the faults that were active at some time in a period. */
export function faultsDuring(
  spans: readonly FaultSpan[],
  fromMs: number,
  toMs: number,
): FaultSpan[] {
  return spans.filter(({ startMs, endMs }) => startMs <= toMs && endMs > fromMs);
}

/** Returns a clause such as "nodes a, b were down, and link c>d was blocked", or an empty string. */
export function describeSpans(spans: readonly FaultSpan[]): string {
  const groups = [...Map.groupBy(spans, ({ noun, state }) => `${noun} ${state}`).values()];
  const clauses = groups.map((group) => {
    const { noun, state } = group[0]!;
    const subjects = [...new Set(group.map(({ subject }) => subject))].sort();
    return subjects.length > 1
      ? `${noun}s ${shortList(subjects)} were ${state}`
      : `${`${noun} ${subjects[0]}`.trimEnd()} was ${state}`;
  });
  return clauses.join(', and ');
}
