/**
 * Draws random faults and their times from a seed.
 *
 * Invariants:
 * 1. Each fault is undone before the time is up. A node or the network has one fault of a kind at a time.
 * 2. No default kind can lose an acknowledged write. The others strike once, while no other node is stopped.
 * 3. The host is down only while no node and no link has a fault, because its faults would end with it.
 */
import { show } from '../core/base/check.ts';
import { Prng } from '../core/base/prng.ts';
import { suggestion } from '../core/base/suggestion.ts';
import { DISK_DELAY_MS_MAX } from '../core/config/disk-delay.ts';
import type { ClusterConfig } from '../index.ts';
import { parseDurationMs } from '../terminal/duration.ts';
import { InputError } from '../terminal/exit.ts';
import { drawConnectionFaults } from './connection-chaos.ts';
import { type Fault, HOST, undoOf } from './fault.ts';
import { drawInstanceFaults, drawSkewMs, mixOf } from './instance-chaos.ts';
import { faultAt, type TimedFault } from './player.ts';
import type { Topology } from './topology.ts';

/** A fault occupies its scope while it lasts. A fault with the scope `all` never overlaps another fault of nodes. */
const scopes = {
  kill: 'node',
  freeze: 'node',
  'slow-disk': 'node',
  stall: 'all',
  partition: 'network',
  link: 'network',
  wipe: 'all',
  corrupt: 'all',
  skew: 'node',
  'server-faults': 'connections',
  reset: 'connections',
} as const;

export type ChaosKind = keyof typeof scopes;

export interface ChaosRequest {
  /** The kinds that the user has named, or `null` for the default ones. */
  readonly kinds: readonly ChaosKind[] | null;
  readonly seconds: number | null;
  readonly seed: number | null;
}

export interface ChaosEvent extends TimedFault {
  /** For an event that undoes a fault, the event that began it. */
  readonly undoes?: ChaosEvent;
}

export const CHAOS_SECONDS = 30;
const SECONDS_MAX = 3600;

/** The longest time between the starts of two faults, and the longest time that an ordinary fault lasts. */
const GAP_MS_MAX = 2000;
const FAULT_MS_MAX = 3000;
const HOST_DOWN_MS_MAX = 1000;

/** A stall outlasts the request timeout by this much, so that the outcomes of writes are unknown. */
const STALL_EXTRA_MS = 1000;
const OUTAGE_SHARE = 0.2;
const VICTIM_COUNT_MAX = 16;

/** @throws {InputError} unless the text has the form `[KINDS] [for TIME] [seed NUMBER]` */
export function parseChaos(text: string): ChaosRequest {
  const [matched, list, time, seed] =
    /^(?:(?!for |seed )(\S+) )?(?:for (.+?) )?(?:seed (\d{1,15}) )?$/.exec(
      `${text.replace(/\s*,\s*/g, ',')} `.trimStart(),
    ) ?? [];
  const seconds = time === undefined ? null : parseDurationMs(time) / 1000;
  if (matched === undefined || (seconds !== null && !(seconds > 0 && seconds <= SECONDS_MAX))) {
    throw new InputError(
      'Expected kinds of faults, a duration of at most 1h and a seed, each of which is optional, as in "chaos kill,partition for 20s seed 7".',
    );
  }
  const names = Object.keys(scopes);
  const kinds = list?.split(',') ?? null;
  const unknown = kinds?.find((name) => !names.includes(name));
  if (unknown !== undefined) {
    const advice = suggestion(unknown, names) || `Use ${names.join(', ')}.`;
    throw new InputError(`Chaos has no fault ${show(unknown)}. ${advice}`);
  }
  return {
    kinds: kinds as ChaosKind[] | null,
    seconds,
    seed: seed === undefined ? null : Number(seed),
  };
}

interface ChaosTarget {
  readonly config: Pick<ClusterConfig, 'seed' | 'durability' | 'requestTimeoutMs'>;
  readonly topology: Topology;
  /** The nodes that other commands or faults use, which get no faults of their own. @default none */
  readonly reserved?: readonly string[];
  /** True if other commands or faults use the network, which `heal` would reset. @default false */
  readonly isNetworkReserved?: boolean;
  /** True if at most one node has a fault at a time. @default false */
  readonly isGentle?: boolean;
  /** The simulated processes that may have faults, which are instances and the host. @default none */
  readonly processes?: readonly string[];
  /** True if the run simulates a workload module, whose connections can then have faults. @default false */
  readonly isApplication?: boolean;
}

/**
 * Returns the events in the order of their times, which count from 0.
 * @throws {InputError} if the cluster cannot have a kind of fault that the request names
 */
export function drawChaos(request: ChaosRequest, target: ChaosTarget): ChaosEvent[] {
  const { config, topology, reserved = [], isGentle = false, processes = [] } = target;
  const seed = request.seed ?? config.seed;
  const random = new Prng(seed).split('chaos');
  const lengthMs = 1000 * (request.seconds ?? CHAOS_SECONDS);
  const kinds = kindsOf(request, target);
  const nodes = topology.nodeIds.filter((id) => !reserved.includes(id));
  const instances = processes.filter((name) => name !== HOST);
  const mix = request.kinds === null && instances.length > 0 ? mixOf(seed) : null;
  const freeMs = new Map<string, number>();
  const events: ChaosEvent[] = [];
  // The kinds are dealt like cards, so that even a short run has most of them, and those that strike once.
  const deck: (ChaosKind | typeof HOST)[] = kinds.filter(isLossy);
  const cards: typeof deck = kinds.filter(
    (kind) => !isLossy(kind) && scopes[kind] !== 'connections',
  );
  if (processes.includes(HOST) && kinds.includes('kill')) cards.push(HOST);
  const outages = new OutageBudget(
    request.kinds === null && target.isApplication === true,
    seed,
    lengthMs,
  );
  const gapMs = (): number => 10 + 10 * random.int(Math.min(GAP_MS_MAX, lengthMs / 4) / 10 + 1);
  for (let atMs = gapMs(); mix?.ofCluster !== false && atMs < 0.9 * lengthMs; atMs += gapMs()) {
    if (deck.length === 0) deck.push(...random.shuffle(cards));
    const kind = deck.pop();
    if (kind === undefined) break;
    if (kind === HOST) {
      const startMs = Math.max(atMs, ...freeMs.values());
      const endMs = startMs + 10 + 10 * random.int(HOST_DOWN_MS_MAX / 10);
      if (endMs > 0.95 * lengthMs || !outages.admits('host', endMs - startMs)) continue;
      events.push(...eventsOf({ type: 'kill', names: [HOST] }, startMs, endMs));
      for (const slot of ['', ...nodes]) freeMs.set(slot, endMs + 10);
      continue;
    }
    const scope = scopes[kind];
    const victims = drawVictims(
      random,
      scope === 'network' ? topology.nodeIds : nodes,
      kind,
      target,
    );
    const slots = scope === 'network' ? [''] : scope === 'all' || isGentle ? nodes : victims;
    const startMs = Math.max(atMs, ...slots.map((slot) => freeMs.get(slot) ?? 0));
    const stallMs = Math.min(DISK_DELAY_MS_MAX, config.requestTimeoutMs + STALL_EXTRA_MS);
    const wantedMs = kind === 'stall' ? stallMs : 100 + 10 * random.int(FAULT_MS_MAX / 10);
    const endMs = Math.min(startMs + wantedMs, Math.floor(0.95 * lengthMs));
    if (endMs <= startMs || victims.length === 0) continue;
    const isAlone = victims.length === 1 && [...freeMs.values()].every((ms) => ms <= startMs);
    if (!isAlone && !outages.admits(kind, endMs - startMs)) continue;
    events.push(...eventsOf(faultOf(kind, victims, random, stallMs, target), startMs, endMs));
    for (const slot of slots) freeMs.set(slot, endMs + 10);
    if (scope === 'all') atMs = startMs;
  }
  const spans = [
    ...drawInstanceFaults(random, instances, mix?.ofInstances ?? kinds, lengthMs, mix !== null),
    ...drawConnectionFaults(random, instances, mix?.ofCluster === false ? [] : kinds, lengthMs),
  ];
  for (const { fault, startMs, endMs } of spans) events.push(...eventsOf(fault, startMs, endMs));
  return events.sort((a, b) => a.atSeconds - b.atSeconds);
}

/** Limits the faults that can stop all operations, because an application that never runs reveals no bugs. */
class OutageBudget {
  private readonly isLimited: boolean;
  /** A stall takes the whole budget, so the seeds take turns at it. */
  private readonly isForStall: boolean;
  private leftMs: number;

  constructor(isLimited: boolean, seed: number, lengthMs: number) {
    this.isLimited = isLimited;
    this.isForStall = seed % 2 === 0;
    this.leftMs = OUTAGE_SHARE * lengthMs;
  }

  /** The last outage may exceed the budget, so that even a short run has one. */
  admits(kind: string, durationMs: number): boolean {
    if (!this.isLimited) return true;
    if (this.leftMs <= 0 || this.isForStall !== (kind === 'stall')) return false;
    this.leftMs -= durationMs;
    return true;
  }
}

function isLossy(kind: ChaosKind): boolean {
  return kind === 'wipe' || kind === 'corrupt';
}

function kindsOf(
  { kinds }: ChaosRequest,
  { config, topology, isNetworkReserved, isApplication }: ChaosTarget,
): ChaosKind[] {
  const isInMemory = config.durability === 'memory';
  const problemOf = (kind: ChaosKind): string | null =>
    scopes[kind] === 'network' && (topology.nodeIds.length < 2 || isNetworkReserved)
      ? 'at least two nodes, and a network without other faults'
      : isInMemory && (kind === 'slow-disk' || kind === 'corrupt')
        ? 'disks, which a cluster with durability "memory" does not have'
        : scopes[kind] === 'connections' && !isApplication
          ? 'a simulated workload module'
          : null;
  const impossible = kinds?.find((kind) => problemOf(kind) !== null);
  if (impossible) throw new InputError(`The fault ${impossible} needs ${problemOf(impossible)}.`);
  // A killed node loses the data that it keeps only in memory.
  const isSafe = (kind: ChaosKind): boolean =>
    !isLossy(kind) && kind !== 'skew' && !(isInMemory && kind === 'kill');
  const all = Object.keys(scopes) as ChaosKind[];
  return all.filter((kind) => kinds?.includes(kind) ?? (isSafe(kind) && !problemOf(kind)));
}

/** Returns one node, several, or a zone. A fault of the network leaves some nodes for the other side. */
function drawVictims(
  random: Prng,
  nodes: readonly string[],
  kind: ChaosKind,
  { topology, isGentle }: ChaosTarget,
): string[] {
  const shuffled = random.shuffle(nodes);
  if (kind === 'stall') return shuffled.slice(0, VICTIM_COUNT_MAX).sort();
  if (isGentle || scopes[kind] === 'all' || random.chance(0.5)) return shuffled.slice(0, 1);
  const zones = [...topology.zones.values()].filter((zone) =>
    zone.every((id) => nodes.includes(id)),
  );
  if (zones.length > 1 && random.chance(0.5)) return [...random.pick(zones)];
  return shuffled
    .slice(0, 1 + random.int(Math.min(VICTIM_COUNT_MAX, Math.max(1, nodes.length - 1))))
    .sort();
}

function faultOf(
  kind: ChaosKind,
  victims: readonly string[],
  random: Prng,
  stallMs: number,
  { config, topology }: ChaosTarget,
): Fault {
  const zone = [...topology.zones].find(([, ids]) => ids.length > 1 && `${ids}` === `${victims}`);
  const names = zone === undefined ? victims : [zone[0]];
  const others = random.shuffle(topology.nodeIds.filter((id) => !victims.includes(id)));
  const rest = others.slice(0, VICTIM_COUNT_MAX).sort();
  // Only a write that waits for its fsync is stalled by a disk.
  if (kind === 'stall' && config.durability !== 'full') return { type: 'freeze', names };
  if (kind === 'stall' || kind === 'slow-disk') {
    const ms = kind === 'stall' ? stallMs : random.pick([20, 100, 500, 2000]);
    return { type: 'slow-disk', names, ms };
  }
  if (kind === 'partition') {
    const isThreeWay = others.length > 1 && random.chance(0.3);
    return isThreeWay ? { type: kind, groups: [names, [others[0]!]] } : { type: 'isolate', names };
  }
  if (kind === 'skew') return { type: kind, names, ms: drawSkewMs(random) };
  if (kind !== 'link') return { type: kind as 'kill' | 'freeze' | 'wipe' | 'corrupt', names };
  const [from, to] = random.chance(0.5) ? [names, rest] : [rest, names];
  const settings = random.pick([{ loss: 1 }, { loss: 0.3 }, { latencyMs: 200 }]);
  return { type: kind, from, to, settings };
}

/** Returns the events that begin and end a fault. */
function eventsOf(fault: Fault, startMs: number, endMs: number): ChaosEvent[] {
  const [event, undo] = [faultAt(startMs / 1000, fault), undoOf(fault)];
  return undo === null ? [event] : [event, { ...faultAt(endMs / 1000, undo), undoes: event }];
}
