/** The retry policy for reads that the disk has failed. */
import { type Backoff, backoffMs } from '../../lib/core/base/backoff.ts';

const BACKOFF: Backoff = { firstMs: 50, maxMs: 1000 };

/** The delay before each retry. An error that outlasts these five seconds counts as permanent. */
export const readRetryDelaysMs: readonly number[] = Array.from({ length: 9 }, (_, retry) =>
  backoffMs(BACKOFF, retry),
);
