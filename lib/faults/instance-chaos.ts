/**
 * Draws the faults of an application's instances. The gap between two calls lasts only microseconds, so most of
 * these faults wait for a call instead of striking at their time.
 *
 * Invariant: an instance has one fault at a time, which is undone before the time is up.
 */
import type { Prng } from '../core/base/prng.ts';
import type { Fault, Trigger } from './fault.ts';

export interface FaultSpan {
  readonly fault: Fault;
  readonly startMs: number;
  readonly endMs: number;
}

const GAP_MS_MAX = 1500;
const DOWN_MS = { min: 200, max: 1200 } as const;
/** The share of the run after which the last running instance gets no further faults. */
const DOWN_SHARE = 0.15;
const TRIGGER_RATE = 0.9;
/** An operation may make a few calls or many, so each trigger first draws its range. */
const CALL_COUNTS = [4, 8, 32] as const;
/** A pause must outlast a lease of unknown length, so some last for a large share of the run. */
const PAUSE_SHARES = [0.05, 0.1, 0.3, 0.75] as const;
const LONG_PAUSE_SHARES = [0.3, 0.75, 0.75] as const;
const SKEWS_MS = [100, 2000, 30_000] as const;

/**
 * One fault can hide another. For example, a kill leaves a lock behind, which then has no holder to pause. Unless the
 * user names the kinds, the seeds therefore take turns at these mixes. `null` stands for all default kinds.
 */
const MIXES = [
  { ofCluster: true, ofInstances: null },
  { ofCluster: true, ofInstances: null },
  { ofCluster: false, ofInstances: ['freeze'] },
  { ofCluster: false, ofInstances: ['kill'] },
  { ofCluster: false, ofInstances: ['freeze'] },
  { ofCluster: true, ofInstances: [] },
] as const;

interface Mix {
  /** True if the nodes, the network and the host get faults. */
  readonly ofCluster: boolean;
  readonly ofInstances: readonly string[] | null;
}

export function mixOf(seed: number): Mix {
  return MIXES[Math.abs(seed) % MIXES.length]!;
}

export function drawSkewMs(random: Prng): number {
  return random.pick(SKEWS_MS) * random.pick([1, -1]);
}

/**
 * @param kinds The kinds of faults, of which only `kill`, `freeze` and `skew` apply to instances.
 * @param keepsRunning True if the last running instance may be stopped only for a small share of the run.
 */
export function drawInstanceFaults(
  parent: Prng,
  instances: readonly string[],
  kinds: readonly string[],
  lengthMs: number,
  keepsRunning: boolean,
): FaultSpan[] {
  const types = (['kill', 'kill', 'freeze', 'skew'] as const).filter((one) => kinds.includes(one));
  if (instances.length === 0 || types.length === 0) return [];
  const isOnlyPauses = `${types}` === 'freeze';
  const random = parent.split('instances');
  const freeMs = new Map<string, number>();
  const spans: FaultSpan[] = [];
  let downMs = 0;
  const between = (minMs: number, maxMs: number): number =>
    10 * Math.ceil((minMs + random.float() * (maxMs - minMs)) / 10);
  const gapMs = (): number => between(10, Math.min(GAP_MS_MAX, lengthMs / 4));
  for (let startMs = gapMs(); startMs < 0.9 * lengthMs; startMs += gapMs()) {
    const free = instances.filter((name) => (freeMs.get(name) ?? 0) < startMs);
    // A pause shows its effect only if another instance works meanwhile.
    if (free.length < (isOnlyPauses ? Math.min(2, instances.length) : 1)) continue;
    const [type, name] = [random.pick(types), random.pick(free)];
    const longestMs = random.pick(isOnlyPauses ? LONG_PAUSE_SHARES : PAUSE_SHARES) * lengthMs;
    const wantedMs =
      type === 'kill' ? between(DOWN_MS.min, DOWN_MS.max) : between(longestMs / 2, longestMs);
    const isLast = keepsRunning && free.length === 1 && type !== 'skew';
    if (isLast && downMs >= DOWN_SHARE * lengthMs) continue;
    const grantedMs = isLast ? Math.min(wantedMs, DOWN_MS.max) : wantedMs;
    if (isLast) downMs += grantedMs;
    const endMs = Math.min(startMs + grantedMs, Math.floor(0.95 * lengthMs));
    const fault: Fault =
      type === 'skew'
        ? { type, names: [name], ms: drawSkewMs(random) }
        : {
            type,
            names: [name],
            ...(random.chance(TRIGGER_RATE) && { trigger: drawTrigger(random) }),
          };
    if (endMs > startMs) spans.push({ fault, startMs, endMs });
    freeMs.set(name, endMs);
  }
  return spans;
}

export function drawTrigger(random: Prng): Trigger {
  const when = random.pick(['before', 'after'] as const);
  return { when, call: 1 + random.int(random.pick(CALL_COUNTS)) };
}
