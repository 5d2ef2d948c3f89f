/** Finds out from a cluster's event log which faults were active at which times. */
import { shortList } from '../../core/base/short-list.ts';
import type { LinkSettings } from '../../core/network/rules.ts';
import type { TimedEvent } from '../events.ts';

/** A fault reads as a clause, such as "node a was down". */
export interface FaultSpan {
  readonly noun: 'node' | 'link' | 'message rule' | 'the network';
  readonly subject: string;
  readonly state: string;
  /** The affected nodes. It is empty if any node can be affected. */
  readonly nodes: readonly string[];
  readonly startMs: number;
  /** It is infinite while the fault is active. */
  endMs: number;
}

type Fault = Omit<FaultSpan, 'startMs' | 'endMs'>;

/** The faults that now hold a slot, such as the disk of one node. */
type Change = readonly [slot: string, faults: readonly Fault[]];

const NETWORK = 'network ';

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
  const ofNode = (slot: string, node: string, state: string | false): Change => [
    `${slot} ${node}`,
    state ? [{ noun: 'node', subject: node, state, nodes: [node] }] : [],
  ];
  const ofNetwork = (slot: string, state: string | false): Change => [
    NETWORK + slot,
    state ? [{ noun: 'the network', subject: '', state, nodes: [] }] : [],
  ];
  switch (event.type) {
    case 'down':
    case 'up': {
      const isDown = event.type === 'down' && !['removed', 'has left'].includes(event.reason);
      return [ofNode('process', event.node, isDown && 'down')];
    }
    case 'wipe':
    case 'corrupt':
      return [ofNode('process', event.node, event.type === 'wipe' ? 'wiped' : 'corrupted')];
    case 'pause':
    case 'resume':
      return [ofNode('process', event.node, event.type === 'pause' && 'frozen')];
    case 'slow-disk':
      return [ofNode('disk', event.node, event.ms > 0 && `slowed by ${event.ms} ms per fsync`)];
    case 'skew-clock': {
      const state = `${Math.abs(event.ms)} ms ${event.ms > 0 ? 'ahead of' : 'behind'} the true time`;
      return [ofNode('clock', event.node, event.ms !== 0 && state)];
    }
    case 'partition': {
      const groups = event.groups.toSorted((a, b) => a.length - b.length);
      const sides = shortList(
        groups.map((group) => shortList(group, ',')),
        ' | ',
      );
      if (groups.length !== 2)
        return [ofNetwork('partition', sides !== '' && `split into ${sides}`)];
      const isolated = groups[0]!.flatMap((node) => ofNode('', node, 'isolated')[1]);
      return [[`${NETWORK}partition`, isolated]];
    }
    case 'set-default':
    case 'reset-default':
      return [ofNetwork('default', 'settings' in event && stateOf(event.settings))];
    case 'rule':
    case 'remove-rule': {
      const rule = { noun: 'message rule', subject: event.id, state: 'active', nodes: [] } as const;
      return [[`${NETWORK}rule ${event.id}`, event.type === 'rule' ? [rule] : []]];
    }
    default: {
      if (!('links' in event)) return [];
      const { type, links, settings } = event;
      const slot = type.endsWith('link') ? 'link' : type.endsWith('block') ? 'block' : 'hold';
      const state = type === 'block' ? 'blocked' : type === 'hold' ? 'held' : stateOf(settings);
      return links.map(({ from, to }) => [
        `${NETWORK}${slot} ${from} ${to}`,
        state ? [{ noun: 'link', subject: `${from}>${to}`, state, nodes: [from, to] }] : [],
      ]);
    }
  }
}

function stateOf(settings: Partial<LinkSettings> = {}): string | false {
  const pairs = Object.entries(settings).map((pair) => pair.join('='));
  return pairs.length > 0 && `set to ${pairs.join(' ')}`;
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
    const subjects = [...new Set(group.map(({ subject }) => subject))];
    return subjects.length > 1
      ? `${noun}s ${shortList(subjects)} were ${state}`
      : `${`${noun} ${subjects[0]}`.trimEnd()} was ${state}`;
  });
  return clauses.join(', and ');
}
