/** The schedule of an open loop, which says when each operation is due. */

/** Poisson arrivals are random, like those of independent users. Uniform ones are evenly spaced. */
export type Arrivals = 'poisson' | 'uniform';
