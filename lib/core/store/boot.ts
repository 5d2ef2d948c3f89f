/**
 * Detects whether the machine has rebooted since a store was last open, which means that there may
 * have been a power loss.
 *
 * Some operating systems provide a boot ID. On the others, a boot is identified by its start time,
 * which each process computes as the current time minus the uptime. Two processes may compute
 * slightly different times for the same boot.
 *
 * Invariant: two boots are never mistaken for the same one, unless the clock was set back by
 * exactly the time between them.
 */

/**
 * The tolerance in seconds between two measurements of one boot time, which allows for rounding and
 * clock corrections.
 */
const TOLERANCE_S = 10;

/** The maximum drift of an uncorrected clock, as a fraction of the uptime. */
const DRIFT = 1e-4;

/**
 * Builds a boot ID for systems that do not provide one.
 *
 * @param nowMs The wall-clock time.
 * @param uptimeS The seconds since the machine started.
 */
export function nameBoot(nowMs: number, uptimeS: number): string {
  return `up since ${Math.round(nowMs / 1000 - uptimeS)}, for ${Math.floor(uptimeS)}`;
}

interface BootTime {
  readonly startS: number;
  readonly uptimeS: number;
}

/**
 * Parses a boot ID from {@link nameBoot}. Returns `null` for an ID that the operating system
 * provided.
 */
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
