/** The simulated latency between zones, which is one number or a table. It is always symmetric. */
import { checkNumber, invalidOption, show } from '../base/check.ts';
import { RingletError } from '../errors.ts';
import { zoneNameOf } from './zones.ts';

/**
 * The maximum one-way latency between zones. The rejoin check and the background tasks have fixed
 * timeouts of a second or more, which must cover a round trip.
 */
export const ZONE_LATENCY_MS_MAX = 250;

/** The key of the latency between all zones that no other entry covers. */
export const OTHER_PAIRS = '*';

export type LatencyTable = Readonly<Record<string, number>>;

/** The part of a cluster's configuration that determines the latency between zones. */
export interface ZoneLatency {
  /** The largest one-way latency. Without a table, it applies to every pair of zones. */
  readonly zoneLatencyMs: number;
  readonly zoneLatencies?: LatencyTable | undefined;
}

/**
 * Returns the one-way latency between the nodes of two zones, given by their names or racks. A node
 * without a rack is in a zone of its own. A pair that the table does not cover, which a ring change
 * can create, has the largest latency.
 */
export function latencyBetween(
  { zoneLatencyMs, zoneLatencies }: ZoneLatency,
  one: string | null = null,
  other: string | null = null,
): number {
  if (one === null || other === null) return zoneLatencyMs;
  const [first, second] = [zoneNameOf(one), zoneNameOf(other)];
  if (first === second) return 0;
  return (zoneLatencies && lookUp(zoneLatencies, first, second)) ?? zoneLatencyMs;
}

function lookUp(table: LatencyTable, one: string, other: string): number | undefined {
  const ofPair = table[`${one}:${other}`] ?? table[`${other}:${one}`];
  if (ofPair !== undefined) return ofPair;
  const listed = [one, other].filter((zone) => Object.hasOwn(table, zone));
  return listed.length > 0 ? Math.max(...listed.map((zone) => table[zone]!)) : table[OTHER_PAIRS];
}

export function zonePairs(zones: readonly string[]): (readonly [string, string])[] {
  return zones.flatMap((one, index) =>
    zones.slice(index + 1).map((other) => [one, other] as const),
  );
}

/**
 * Validates the option `zoneLatencyMs`.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function resolveZoneLatency(given: unknown, zones: readonly string[]): ZoneLatency {
  if (typeof given !== 'object' || given === null) {
    const zoneLatencyMs = checkNumber('zoneLatencyMs', given, 0, ZONE_LATENCY_MS_MAX);
    if (zoneLatencyMs > 0) checkZoneCount(zones);
    return { zoneLatencyMs };
  }
  if (Symbol.iterator in given) {
    throw invalidOption('zoneLatencyMs', given, "a number, or an object such as { 'us:eu': 40 }");
  }
  checkZoneCount(zones);
  const table: Record<string, number> = {};
  for (const [key, value] of Object.entries(given)) {
    if (key !== OTHER_PAIRS) checkKey(key, zones, table);
    table[key] = checkNumber(`zoneLatencyMs['${key}']`, value, 0, ZONE_LATENCY_MS_MAX);
  }
  const missing = zonePairs(zones).find((pair) => lookUp(table, ...pair) === undefined);
  if (missing !== undefined) {
    throw latencyError(
      `The latency between the zones ${missing.join(' and ')} is not set`,
      `Add an entry for "${missing.join(':')}", or one for "${OTHER_PAIRS}", which covers all remaining pairs.`,
    );
  }
  return zoneLatencyOf(Object.freeze(table));
}

/** Converts a valid value of the option `zoneLatencyMs`. */
export function zoneLatencyOf(given: number | LatencyTable): ZoneLatency {
  if (typeof given === 'number') return { zoneLatencyMs: given };
  return { zoneLatencyMs: Math.max(...Object.values(given)), zoneLatencies: given };
}

function checkZoneCount(zones: readonly string[]): void {
  if (zones.length >= 2) return;
  throw latencyError(
    '`zoneLatencyMs` needs at least two zones',
    'Set `zones` to 2 or more, or omit `zoneLatencyMs`.',
  );
}

function checkKey(key: string, zones: readonly string[], earlier: LatencyTable): void {
  const names = key.split(':');
  if (names.length > 2 || names[0] === names[1] || !names.every((name) => zones.includes(name))) {
    throw latencyError(
      `A latency is set for ${show(key)}, which is neither a zone nor a pair of different zones`,
      `Use a zone (${zones.join(', ')}), or a pair such as "${zones[0]}:${zones[1]}".`,
    );
  }
  if (Object.hasOwn(earlier, names.toReversed().join(':'))) {
    throw latencyError(
      `The latency between the zones ${names.join(' and ')} is set twice`,
      'Remove one entry. A latency applies in both directions.',
    );
  }
}

function latencyError(problem: string, advice: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}
