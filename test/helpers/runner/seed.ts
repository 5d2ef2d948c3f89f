/**
 * The seed of all randomized tests. It is fixed, so that a new failure points to the latest change
 * rather than to chance. A sweep sets `RINGLET_SEED` to generate other cases.
 */
export const seed = Number(process.env.RINGLET_SEED ?? 4711);
