/** The `rate` events of a timeline, which make the load of an open loop a schedule. */
import { parseDurationMs } from '../../terminal/duration.ts';
import { InputError } from '../../terminal/exit.ts';
import { LoadCurve, type RatePoint } from './load-curve.ts';

export interface RateChange {
  readonly perSecond: number;
  /** The length of a linear ramp from the previous rate, or 0 for a step. */
  readonly overSeconds: number;
}

interface Event {
  readonly atSeconds: number;
  readonly origin: string;
  readonly rate?: RateChange;
}

const RATE_MAX = 1e9;

/** A ramp that starts without a load warms up at this share of its highest rate. */
const WARMUP_SHARE = 0.1;

/** @throws {InputError} unless the command has the form `rate 2000` or `rate 5000 over 30s` */
export function parseRate(command: string): RateChange {
  const [, rate, time] =
    /^rate\s+(\d+(?:\.\d+)?)(?:\s*(?:ops)?\/s)?(?:\s+over\s+(.+))?$/.exec(command) ?? [];
  const [perSecond, overMs] = [Number(rate), time === undefined ? 0 : parseDurationMs(time)];
  if (perSecond <= RATE_MAX && Number.isFinite(overMs) && overMs >= 0)
    return { perSecond, overSeconds: overMs / 1000 };
  throw new InputError(
    'Expected a rate in operations per second, as in "rate 2000", or a ramp, as in "rate 5000 over 30s".',
  );
}

/**
 * Returns the load that the events describe, or `null` if none sets a rate. An event that comes during a ramp
 * starts from the rate that the ramp has reached.
 * @param target The rate before the first event, which may be omitted if that is at 0 s.
 * @returns also the rate of the warm-up
 * @throws {InputError} if the first rate is unknown, or if the run would have no load at all
 */
export function loadOf(
  events: readonly Event[],
  target: number | null,
): { curve: LoadCurve; targetPerSecond: number } | null {
  const changes = events.filter(({ rate }) => rate !== undefined);
  const [first] = changes;
  if (first === undefined) return null;
  if (target === null && first.atSeconds > 0) {
    throw new InputError(
      `${first.origin}: The rate before this event is unknown. Add --target, or an event such as "0s rate 100".`,
    );
  }
  const points: RatePoint[] = [[0, target ?? 0]];
  for (const { atSeconds, rate } of changes) {
    const current = new LoadCurve(points.slice(-2)).rateAt(atSeconds);
    if (points.at(-1)![0] > atSeconds) points.pop();
    points.push([atSeconds, current], [atSeconds + rate!.overSeconds, rate!.perSecond]);
  }
  const curve = new LoadCurve(points);
  if (curve.peakPerSecond === 0)
    throw new InputError(
      `${first.origin}: The rate is never above 0, so there is nothing to measure.`,
    );
  return {
    curve,
    targetPerSecond: target ?? (curve.rateAt(0) || WARMUP_SHARE * curve.peakPerSecond),
  };
}
