/** Draws tiny limits for a client, so that the few items of a workload span several pages and windows. */
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { Limits } from '../../../lib/core/config/limits.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';

/** With a small window, a bulk call on a few items can be interrupted between two of them. */
const WINDOW_COUNTS = [1, 2, 4, 64];

export function drawPaging(
  random: Prng,
  limits: Limits,
): Pick<MapEnvironment, 'pageCountMax' | 'bulkWindow'> {
  return {
    pageCountMax: random.pick([undefined, undefined, 1, 3]),
    bulkWindow: { countMax: random.pick(WINDOW_COUNTS), bytesMax: limits.linkCreditBytes },
  };
}

/** Draws `limits.clientRunningCountMax`. */
export function drawRunningCountMax(random: Prng): number {
  return random.split('admission').pick([256, 256, 256, 1, 2]);
}
