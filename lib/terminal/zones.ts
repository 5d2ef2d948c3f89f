/** The options `--zones`, `--zone-latency` and `--location`, and how commands describe them. */
import { type Command, InvalidArgumentError } from 'commander';
import { NODE_COUNT_MAX } from '../core/base/address.ts';
import { isInteger } from '../core/base/check.ts';
import { ZONE_LATENCY_MS_MAX, zonesOf } from '../core/config/zones.ts';
import type { ClusterConfig, ClusterOptions } from '../index.ts';
import { durationMs } from './duration.ts';
import { InputError } from './exit.ts';
import { type Output, plural } from './output.ts';

/** The options that {@link addZoneOptions} adds, as parsed by Commander. */
export interface ZoneArguments {
  readonly zones?: number | undefined;
  /** The one-way latency between zones, in milliseconds. */
  readonly zoneLatency?: number | undefined;
  /** The option that {@link addLocationOption} adds. */
  readonly location?: string | undefined;
}

type ZoneConfig = Pick<ClusterConfig, 'nodes' | 'zoneLatencyMs' | 'location'>;

export function addZoneOptions(command: Command): Command {
  return command
    .option(
      '--zones <count>',
      'spread the nodes, and the replicas of each key, across this many zones (data centers)',
      parseZoneCount,
    )
    .option(
      '--zone-latency <time>',
      'one-way delay of messages between nodes in different zones, such as 40ms (default: 0ms)',
      durationMs('0ms', `${ZONE_LATENCY_MS_MAX}ms`),
    );
}

/** @param clients Names the clients that the option applies to. */
export function addLocationOption(command: Command, clients: string): Command {
  return command.option(
    '--location <zone|node>',
    `place ${clients} in a zone or at a node, so that they reach only what it reaches (default: they reach every node)`,
  );
}

function parseZoneCount(text: string): number {
  if (isInteger(Number(text), 1, NODE_COUNT_MAX)) return Number(text);
  throw new InvalidArgumentError(`Expected an integer from 1 to ${NODE_COUNT_MAX}.`);
}

/**
 * Converts the zone options of a command to options for `Cluster.open`.
 * @throws {InputError} if there is a latency but fewer than two zones
 */
export function zoneOptionsOf({ zones, zoneLatency = 0, location }: ZoneArguments): ClusterOptions {
  if (zoneLatency > 0 && (zones ?? 0) < 2) {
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
export function zoneSettings({ nodes, zoneLatencyMs, location }: ZoneConfig): {
  readonly zones?: number;
  readonly zoneLatencyMs?: number;
  readonly location?: string;
} {
  const zones = zonesOf(nodes).size;
  return { ...(zones > 0 && { zones, zoneLatencyMs }), ...(location !== null && { location }) };
}

/** Returns the command-line arguments that reproduce a cluster's zones. */
export function zoneFlags(config: ZoneConfig): string[] {
  const { zones, zoneLatencyMs, location } = zoneSettings(config);
  return [
    ...(zones === undefined ? [] : ['--zones', `${zones}`]),
    ...(zoneLatencyMs ? ['--zone-latency', `${zoneLatencyMs}ms`] : []),
    ...(location === undefined ? [] : ['--location', location]),
  ];
}

/** Returns text such as `3 zones 40 ms apart, clients at zone-1`, or `null` if neither is set. */
export function zonesText(config: ZoneConfig): string | null {
  const { zones, zoneLatencyMs, location } = zoneSettings(config);
  const distance = zoneLatencyMs ? ` ${zoneLatencyMs} ms apart` : '';
  const parts = [
    ...(zones === undefined ? [] : [`${plural(zones, 'zone')}${distance}`]),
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
  if (zones === undefined || zoneLatencyMs === config.zoneLatencyMs) return;
  output.remark(
    `Warning: another process runs the nodes of this data directory, so its zone latency of ${config.zoneLatencyMs} ms applies instead of ${zoneLatencyMs} ms.`,
  );
}
