/** Chooses round tick intervals for the axes of charts. */

/** Rounds a positive value up to 1, 2 or 5 times a power of ten, such as 0.2 or 500. */
export function roundStep(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5].map((digit) => digit * power).find((step) => step >= value) ?? 10 * power;
}
