/**
 * Finds the intervals in which the backlog of a flow grew. All times are slots of the account.
 *
 * 1. A cumulative sum (CUSUM) of arrivals minus completions finds each rise of the backlog, from its trough to its peak.
 * 2. A rise is split where the completed rate changes (binary segmentation), so each interval has one capacity.
 * 3. An interval counts unless random arrivals, jitter or a single change of the latency explain it.
 */
import { PAUSE_MS_MAX } from '../run/account.ts';
import type { Flow } from './flow.ts';

export interface Growth {
  readonly from: number;
  readonly to: number;
  /** The number of offered operations that were not completed in the interval. */
  readonly shortfall: number;
}

/** A shortfall must exceed this share of the offered operations, this count, and the operations of this time. */
const TOLERANCE = { share: 0.02, count: 2, ms: 100 } as const;

/** A shorter interval is a burst. The limit leaves room for the error of its estimated ends. */
const INTERVAL_MS_MIN = 800;

/** An interval is split if its completed rate changes by more than this share. */
const RATE_CHANGE_MIN = 0.15;

/** The noise of an interval is estimated from this many blocks. A difference must exceed it by this factor. */
const NOISE = { blockCount: 32, factor: 4.5 } as const;

/** Returns the intervals of a run, in order. */
export function growthsOf(flow: Flow): Growth[] {
  const to = flow.account.slotCount;
  const growths = growthsIn(flow, 0, to);
  if (growths.length > 0) return joinSimilar(flow, growths);
  // Random arrivals can break a slight overload into rises that are each too small to count.
  const shortfall = shortfallOf(flow, 0, to);
  return shortfall > 0 && isAlwaysShort(flow) ? [{ from: 0, to, shortfall }] : [];
}

function growthsIn(flow: Flow, from: number, to: number): Growth[] {
  const growths: Growth[] = [];
  for (let start = from; start < to; ) {
    const peak = peakAfter(flow, start, to);
    if (peak > start) growths.push(...judgeRise(flow, start, peak));
    start = Math.max(peak, start + 1);
  }
  return growths;
}

/** Returns the slot at which the backlog is highest before it returns to its level at `from`. */
function peakAfter(flow: Flow, from: number, to: number): number {
  let [peak, highest] = [from, 0];
  for (let slot = from + 1; slot <= to; slot++) {
    // The discount keeps a level backlog from extending the rise.
    const growth = (1 - TOLERANCE.share / 2) * flow.due(from, slot) - flow.completed(from, slot);
    if (growth <= 0) break;
    if (growth > highest) [peak, highest] = [slot, growth];
  }
  return peak;
}

function judgeRise(flow: Flow, from: number, to: number): Growth[] {
  const { slotMs, slotCount } = flow.account;
  const lengthMs = (to - from) * slotMs;
  if (lengthMs < INTERVAL_MS_MIN && to - from < slotCount / 2) return [];
  // A dip in the middle leaves both sides of any split alike, but it shows in the first half.
  const change = rateChangeIn(flow, from, to) ?? rateChangeIn(flow, from, (from + to) >> 1);
  const parts =
    change === null ? [] : [...growthsIn(flow, from, change), ...growthsIn(flow, change, to)];
  if (parts.length > 0) return parts;
  const shortfall = shortfallOf(flow, from, to);
  if (shortfall === 0) return [];
  const offered = shortfall + flow.completed(from, to);
  // Neither one pause nor noise explains such a shortfall, however irregular the completions are.
  const isLarge =
    shortfall > Math.max((offered * PAUSE_MS_MAX) / lengthMs, NOISE.factor * Math.sqrt(offered));
  const isSteady =
    change === null && !isLatencyStep(flow, from, to) && shortfall > noiseLimitOf(flow, from, to);
  return isLarge || isSteady ? [{ from, to, shortfall }] : [];
}

/** Returns the number of offered operations that were not completed, or 0 if it is within the tolerance. */
function shortfallOf(flow: Flow, from: number, to: number): number {
  // A random burst of arrivals is not part of the offered rate.
  const offered = Math.min(flow.due(from, to), flow.scheduled(from, to));
  const shortfall = offered - flow.completed(from, to);
  const share = Math.max(TOLERANCE.share, TOLERANCE.ms / ((to - from) * flow.account.slotMs));
  // By Little's law, a rising rate puts more operations in flight even at a constant latency.
  const rise = Math.max(0, flow.scheduled(to - 1, to) - flow.scheduled(from, from + 1));
  const tolerance = Math.max(share * offered, TOLERANCE.count) + rise * firstWaitOf(flow, from, to);
  return shortfall > tolerance ? shortfall : 0;
}

/** Returns true if the store has never completed the offered rate for a second, in a run that is longer than a pause. */
function isAlwaysShort(flow: Flow): boolean {
  const { slotCount, slotMs } = flow.account;
  const length = Math.ceil(1000 / slotMs);
  const share = ((1 - TOLERANCE.share) * flow.due(0, slotCount)) / flow.scheduled(0, slotCount);
  for (let from = 0; from + length <= slotCount; from++)
    if (flow.completed(from, from + length) >= share * flow.scheduled(from, from + length))
      return false;
  return slotCount * slotMs > PAUSE_MS_MAX;
}

/** Joins adjacent intervals with the same completed rate, which noise has split. */
function joinSimilar(flow: Flow, growths: readonly Growth[]): Growth[] {
  const rateOf = ({ from, to }: Growth): number => flow.completed(from, to) / (to - from);
  const isContinued = (first: Growth, next: Growth): boolean =>
    (next.from - first.to) * flow.account.slotMs < INTERVAL_MS_MIN &&
    Math.abs(rateOf(next) - rateOf(first)) <= RATE_CHANGE_MIN * rateOf(next);
  const joined: Growth[] = [];
  for (const next of growths) {
    const last = joined.at(-1);
    if (last === undefined || !isContinued(last, next)) joined.push(next);
    else Object.assign(last, { to: next.to, shortfall: last.shortfall + next.shortfall });
  }
  return joined;
}

/** Returns the slot at which the completed rate changes most clearly, or `null` if it is constant. */
function rateChangeIn(flow: Flow, from: number, to: number): number | null {
  const length = to - from;
  const mean = flow.completed(from, to) / length;
  const noise = noiseOf(from, to, (start, end) => flow.completed(start, end));
  const margin = Math.ceil(length / NOISE.blockCount);
  let [change, highest]: [number | null, number] = [null, NOISE.factor * noise];
  for (let slot = from + margin; slot <= to - margin; slot++) {
    const [before, after] = [slot - from, to - slot];
    const step = Math.abs(flow.completed(from, slot) / before - flow.completed(slot, to) / after);
    const score = step * Math.sqrt(before * after);
    if (score > highest && step > RATE_CHANGE_MIN * mean) [change, highest] = [slot, score];
  }
  return change;
}

/** Returns the longest wait of the operations that were due at the start of an interval. */
function firstWaitOf(flow: Flow, from: number, to: number): number {
  return flow.longestWait(from, from + Math.ceil((to - from) / 8));
}

/** After a pause or a step of the latency, the first operations wait about as long as any. In a queue, the waits grow. */
function isLatencyStep(flow: Flow, from: number, to: number): boolean {
  if ((to - from) * flow.account.slotMs > PAUSE_MS_MAX || flow.shed(from, to) > 0) return false;
  return firstWaitOf(flow, from, to) > 0.6 * flow.longestWait(from, to);
}

/**
 * Returns the shortfall that noise can cause. A short interval has a higher limit, because a run has many
 * of them. The noise of random arrivals is a lower bound, because a few operations cannot show their own noise.
 */
function noiseLimitOf(flow: Flow, from: number, to: number): number {
  const noise = noiseOf(from, to, (a, b) => flow.scheduled(a, b) - flow.completed(a, b));
  const penalty = Math.sqrt(2 * Math.log(flow.account.slotCount / (to - from)));
  const poissonNoise = Math.sqrt(Math.min(flow.scheduled(from, to), NOISE.blockCount));
  return Math.max((2 + 1.5 * penalty) * noise, Math.max(2, penalty) * poissonNoise);
}

/** Estimates the standard deviation of a count. It uses the differences of adjacent blocks, so a trend is no noise. */
function noiseOf(from: number, to: number, countOf: (from: number, to: number) => number): number {
  const size = Math.max(1, Math.ceil((to - from) / NOISE.blockCount));
  let [squares, count] = [0, 0];
  for (let slot = from + size; slot + size <= to; slot += size, count++)
    squares += (countOf(slot, slot + size) - countOf(slot - size, slot)) ** 2;
  return Math.max(1, Math.sqrt(((squares / (2 * count || 1)) * (to - from)) / size));
}
