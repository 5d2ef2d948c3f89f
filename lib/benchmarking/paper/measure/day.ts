/** The daily load curve that several experiments use. */

/** The lowest load, which occurs at night, as a fraction of the peak load. */
const TROUGH = 1 / 8;

/**
 * Returns the load at an hour of the day as a fraction of the peak. As in the paper, the day begins
 * at high load and ends at night.
 */
export function loadFractionAt(hour: number): number {
  const height = (1 + Math.cos((2 * Math.PI * (hour - 7)) / 24)) / 2;
  return TROUGH + (1 - TROUGH) * height;
}
