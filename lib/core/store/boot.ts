/**
 * Tells whether the machine has restarted since a store was last open. A restart means that the
 * power may have failed.
 *
 * Some systems have an id for each boot. For the others, this file names a boot by its start time,
 * which each process computes as the present time less the uptime. Two processes may compute
 * slightly different times for one boot.
 *
 * Invariant: two boots are never taken for the same one, unless a clock was set back by just the
 * time between them.
 */

/**
 * Measurements of one boot may differ by this much, because they are rounded and clocks are
 * corrected.
 */
const TOLERANCE_S = 10;

/** How fast or slow an uncorrected clock may run, as a share of the uptime. */
const DRIFT = 1e-4;

/** @param nowMs The time of day. @param uptimeS Seconds since the machine started. */
export function nameBoot(nowMs: number, uptimeS: number): string {
  return `up since ${Math.round(nowMs / 1000 - uptimeS)}, for ${Math.floor(uptimeS)}`;
}

interface BootTime {
  readonly startS: number;
  readonly uptimeS: number;
}

/** @returns `null` for an id that the system has given */
function readName(name: string): BootTime | null {
  const match = /^up since (-?\d+), for (\d+)$/.exec(name);
  return match === null ? null : { startS: Number(match[1]), uptimeS: Number(match[2]) };
}

export function isSameBoot(before: string, now: string): boolean {
  if (before === now) return true;
  const [first, second] = [readName(before), readName(now)];
  if (first === null || second === null || second.uptimeS < first.uptimeS) return false;
  const difference = Math.abs(second.startS - first.startS);
  return difference <= TOLERANCE_S + DRIFT * second.uptimeS;
}
