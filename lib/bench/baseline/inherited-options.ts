/** Repeats a baseline's load where the defaults of the options would produce a different one. */
import type { BenchArguments } from '../arguments.ts';
import { varies } from '../comparison/compared-settings.ts';
import { ALL_ZONES, NO_LOCATION } from '../targets/zone-clients.ts';
import type { Baseline } from './file.ts';

/** Adds the baseline's arrivals and placement of clients to options that do not set them. */
export function inheritOptions(given: BenchArguments, { settings }: Baseline): BenchArguments {
  // The settings describe only the first side, and the others may have had different defaults.
  const sides = { compared: given.compare ?? [] };
  const arrivals = varies(sides, 'arrivals', 'nodeCapacity') ? null : settings.arrivals;
  const hasSameZones = settings.zones !== undefined && !varies(sides, 'location');
  const location = hasSameZones ? (settings.location ?? NO_LOCATION) : null;
  return {
    ...((arrivals === 'poisson' || arrivals === 'uniform') && { arrivals }),
    ...((location === ALL_ZONES || location === NO_LOCATION) && { location }),
    ...given,
  };
}
