/** Repeats a baseline's load where the defaults of the options would produce a different one. */
import type { BenchArguments } from '../../options/arguments.ts';
import { varies } from '../../options/compared-settings.ts';
import { ALL_ZONES, NO_LOCATION } from '../../options/locations.ts';
import { type Baseline, isFields } from './file.ts';

/** Adds the baseline's arrivals and placement of clients to options that do not set them. */
export function inheritOptions(given: BenchArguments, { settings }: Baseline): BenchArguments {
  // The settings describe only the first side, and the others may have had different defaults.
  const sides = { compared: given.compare ?? [] };
  const hasRateProperty = isFields(settings.properties) && 'target' in settings.properties;
  const isOpenLoop =
    (given.target ?? given.slo) !== undefined || varies(sides, 'target') || hasRateProperty;
  const arrivals =
    isOpenLoop && !varies(sides, 'arrivals', 'nodeCapacity') ? settings.arrivals : null;
  const hasOnePlacement = settings.zones !== undefined && !varies(sides, 'zones', 'location');
  const location = hasOnePlacement ? (settings.location ?? NO_LOCATION) : null;
  return {
    ...((arrivals === 'poisson' || arrivals === 'uniform' || arrivals === 'bursts') && {
      arrivals,
    }),
    ...((location === ALL_ZONES || location === NO_LOCATION) && { location }),
    ...given,
  };
}
