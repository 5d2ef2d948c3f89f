/** The sides of a comparison are plain SQLite, other checkouts and this checkout. */

/** The labels of the sides in results. Another checkout is labeled with its directory. */
export const labels = {
  sqlite: 'SQLite',
  floor: 'floor',
  own: 'Ringlet',
  ownBaseline: 'Ringlet, less data',
} as const;

export interface Checkout {
  /** The root directory of the checkout. */
  readonly directory: string;
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
}
