/**
 * Draws the faults of a simulated application's connections, and of the DynamoDB and Redis servers that it uses.
 *
 * Invariant: the servers have one fault at a time, which is undone before the time is up.
 */
import type { Prng } from '../core/base/prng.ts';
import type { Fault } from './fault.ts';
import { drawTrigger, type FaultSpan } from './instance-chaos.ts';

/** Lost responses come first and most often, because they reveal the most bugs. */
const SERVER_FAULTS = [
  'lostAnswers',
  'lostAnswers',
  'throttled',
  'staleReads',
  'partialBatches',
  'smallPages',
  'conflicts',
] as const;

const RATES = [0.1, 0.3] as const;
const FAULT_MS = { min: 300, max: 2000 } as const;
const GAP_MS_MAX = 3000;

/** @param kinds The kinds of faults, of which only `server-faults` and `reset` apply here. */
export function drawConnectionFaults(
  parent: Prng,
  instances: readonly string[],
  kinds: readonly string[],
  lengthMs: number,
): FaultSpan[] {
  const random = parent.split('connections');
  const spans: FaultSpan[] = [];
  const lastMs = Math.floor(0.95 * lengthMs);
  const gapMs = (): number => 10 + 10 * random.int(Math.min(GAP_MS_MAX, lengthMs / 4) / 10 + 1);
  const deck: string[] = [];
  for (let startMs = gapMs(); kinds.includes('server-faults') && startMs < lastMs; ) {
    if (deck.length === 0) deck.push(SERVER_FAULTS[0], ...random.shuffle(SERVER_FAULTS.slice(1)));
    const settings = { [deck.shift()!]: random.pick(RATES) };
    const wantedMs = FAULT_MS.min + 10 * random.int((FAULT_MS.max - FAULT_MS.min) / 10);
    const endMs = Math.min(startMs + wantedMs, lastMs);
    spans.push({ fault: { type: 'server-faults', settings }, startMs, endMs });
    startMs = endMs + gapMs();
  }
  for (let startMs = gapMs(); kinds.includes('reset') && startMs < lastMs; startMs += 2 * gapMs()) {
    const fault: Fault =
      instances.length === 0
        ? { type: 'reset', names: [] }
        : { type: 'reset', names: [random.pick(instances)], trigger: drawTrigger(random) };
    spans.push({ fault, startMs, endMs: startMs });
  }
  return spans;
}
