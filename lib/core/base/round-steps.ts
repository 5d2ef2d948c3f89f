/** Steps for the scales of charts, which people read easily. */

/** The least of 1, 2 and 5 with zeros, such as 0.2 or 500, that is no less than a value above 0. */
export function roundStep(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5].map((digit) => digit * power).find((step) => step >= value) ?? 10 * power;
}
