/** The options `--zones`, `--zone-latency` and `--location`, and how commands describe them. */
import { type Command, InvalidArgumentError } from 'commander';
import { NODE_COUNT_MAX } from '../core/base/address.ts';
import { isInteger } from '../core/base/check.ts';
import {
  type LatencyTable,
  latencyBetween,
  OTHER_PAIRS,
  ZONE_LATENCY_MS_MAX,
  type ZoneLatency,
  zoneLatencyOf,
  zonePairs,
} from '../core/config/zone-latency.ts';
import { type ZonesOption, zonesOptionOf } from '../core/config/zone-options.ts';
import { isZoneName, ZONE_NAME_RULE, zonesOf } from '../core/config/zones.ts';
import type { ClusterConfig, ClusterOptions } from '../index.ts';
import { durationMs } from './duration.ts';
import { InputError } from './exit.ts';
import { type Output, plural } from './output.ts';

/** The options that {@link addZoneOptions} adds, as parsed by Commander. */
export interface ZoneArguments {
  readonly zones?: ZonesOption | undefined;
  /** The one-way latency between zones, in milliseconds. */
  readonly zoneLatency?: number | LatencyTable | undefined;
  /** The option that {@link addLocationOption} adds. */
  readonly location?: string | undefined;
}

type ZoneConfig = Pick<ClusterConfig, 'nodes' | 'zoneLatencyMs' | 'zoneLatencies' | 'location'>;

/** Adds `--zones` alone, for a command whose results do not depend on the latency. */
export function addZonesOption(command: Command): Command {
  return command.option(
    '--zones <count|names>',
    'spread the nodes, and the replicas of each key, across zones (data centers), such as 3 or us,eu,ap',
    parseZones,
  );
}

export function addZoneOptions(command: Command): Command {
  return addZonesOption(command).option(
    '--zone-latency <time>',
    'one-way delay of messages between nodes in different zones, such as 40ms; a list such as 5ms,us:eu=40ms,ap=100ms also sets it for a pair or a zone (default: 0ms)',
    parseZoneLatency,
  );
}

/** @param clients Names the clients that the option applies to. */
export function addLocationOption(command: Command, clients: string): Command {
  return command.option(
    '--location <zone|node>',
    `place ${clients} in a zone or at a node, so that they reach only what it reaches (default: they reach every node)`,
  );
}

/** A list needs two names, so that a mistyped number does not become the name of a single zone. */
function parseZones(text: string): ZonesOption {
  if (isInteger(Number(text), 1, NODE_COUNT_MAX)) return Number(text);
  const names = text.split(',').map((name) => name.trim());
  if (names.length >= 2 && names.every(isZoneName)) return names;
  throw new InvalidArgumentError(
    names.length < 2
      ? `Expected an integer from 1 to ${NODE_COUNT_MAX}, or two or more names such as us,eu.`
      : `Expected names of ${ZONE_NAME_RULE}.`,
  );
}

/** Parses `40ms` or a list such as `5ms,us:eu=40ms`. `Cluster.open` validates the zone names. */
export function parseZoneLatency(text: string): number | LatencyTable {
  const parseTime = durationMs('0ms', `${ZONE_LATENCY_MS_MAX}ms`);
  if (!/[=,]/.test(text)) return parseTime(text);
  const table = new Map<string, number>();
  for (const entry of text.split(',')) {
    const separator = entry.indexOf('=');
    const key = separator < 0 ? OTHER_PAIRS : entry.slice(0, separator).trim();
    const latencyMs = parseTime(entry.slice(separator + 1));
    if (table.has(key)) {
      throw new InvalidArgumentError(
        `Expected only one time ${key === OTHER_PAIRS ? 'without a zone' : `for ${key}`}, as in 5ms,us:eu=40ms,ap=100ms.`,
      );
    }
    table.set(key, latencyMs);
  }
  return Object.fromEntries(table);
}

/** Returns the value of `--zone-latency` that reproduces these latencies. */
export function formatZoneLatency({ zoneLatencyMs, zoneLatencies }: ZoneLatency): string {
  return Object.entries(zoneLatencies ?? { [OTHER_PAIRS]: zoneLatencyMs })
    .map(([key, latencyMs]) => `${key === OTHER_PAIRS ? '' : `${key}=`}${latencyMs}ms`)
    .join(',');
}

/** Returns true if a value of the option `zoneLatencyMs` gives each pair of zones its current latency. */
export function hasZoneLatency(config: ZoneConfig, given: number | LatencyTable): boolean {
  const latency = zoneLatencyOf(given);
  return zonePairs([...zonesOf(config.nodes).keys()]).every(
    (pair) => latencyBetween(config, ...pair) === latencyBetween(latency, ...pair),
  );
}

/**
 * Converts the zone options of a command to options for `Cluster.open`.
 * @throws {InputError} if there is a latency but fewer than two zones
 */
export function zoneOptionsOf({ zones, zoneLatency = 0, location }: ZoneArguments): ClusterOptions {
  const count = typeof zones === 'object' ? zones.length : (zones ?? 0);
  if (zoneLatency !== 0 && count < 2) {
    throw new InputError(
      '--zone-latency needs at least two zones. Add an option such as --zones 3.',
    );
  }
  return {
    ...(zones !== undefined && { zones, zoneLatencyMs: zoneLatency }),
    ...(location !== undefined && { location }),
  };
}

/** Returns the zone settings for JSON reports. Settings that are not in use are omitted. */
export function zoneSettings({ nodes, zoneLatencyMs, zoneLatencies, location }: ZoneConfig): {
  readonly zones?: number;
  readonly zoneNames?: readonly string[];
  readonly zoneLatencyMs?: number;
  readonly zoneLatencies?: LatencyTable;
  readonly location?: string;
} {
  const zones = zonesOf(nodes).size;
  const option = zonesOptionOf(nodes);
  return {
    ...(zones > 0 && { zones, zoneLatencyMs }),
    ...(typeof option === 'object' && { zoneNames: option }),
    ...(zoneLatencies && { zoneLatencies }),
    ...(location !== null && { location }),
  };
}

/** Returns the command-line arguments that reproduce a cluster's zones. */
export function zoneFlags(config: ZoneConfig): string[] {
  const { zones, zoneNames, zoneLatencyMs, location } = zoneSettings(config);
  return [
    ...(zones === undefined ? [] : ['--zones', `${zoneNames ?? zones}`]),
    ...(zoneLatencyMs ? ['--zone-latency', formatZoneLatency(config)] : []),
    ...(location === undefined ? [] : ['--location', location]),
  ];
}

/** Returns text such as `3 zones 40 ms apart, clients at zone-1`, or `null` if neither is set. */
export function zonesText(config: ZoneConfig): string | null {
  const { zones, zoneNames, zoneLatencyMs, zoneLatencies, location } = zoneSettings(config);
  const names = zoneNames ? ` (${zoneNames.join(', ')})` : '';
  const uniform = zoneLatencyMs ? ` ${zoneLatencyMs} ms apart` : '';
  const distance = zoneLatencies ? ` with latency ${formatZoneLatency(config)}` : uniform;
  const parts = [
    ...(zones === undefined ? [] : [`${plural(zones, 'zone')}${names}${distance}`]),
    ...(location === undefined ? [] : [`clients at ${location}`]),
  ];
  return parts.length === 0 ? null : parts.join(', ');
}

/** Warns if another process hosts the shared data directory with another zone latency. */
export function remarkOnIgnoredZones(
  { zones, zoneLatencyMs = 0 }: ClusterOptions,
  config: ZoneConfig,
  output: Output,
): void {
  if (zones === undefined || hasZoneLatency(config, zoneLatencyMs)) return;
  const [actual, asked] = [config, zoneLatencyOf(zoneLatencyMs)].map((latency) =>
    latency.zoneLatencies ? formatZoneLatency(latency) : `${latency.zoneLatencyMs} ms`,
  );
  output.remark(
    `Warning: another process runs the nodes of this data directory, so its zone latency of ${actual} applies instead of ${asked}.`,
  );
}
