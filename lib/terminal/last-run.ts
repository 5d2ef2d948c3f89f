/**
 * A data directory stores neither its quorums nor its zone latency, so a forgotten option silently
 * changes them. Commands record both in a file, and report how a run differs from the previous one.
 *
 * Invariant: the file only produces warnings. A command works the same if the file is missing,
 * corrupt or cannot be written.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isHostProcess } from '../../workers/internal.ts';
import { createPrivateFile } from '../../workers/system/sync-files.ts';
import { latencyBetween, zoneLatencyOf, zonePairs } from '../core/config/zone-latency.ts';
import { zonesOptionOf } from '../core/config/zone-options.ts';
import { zonesOf } from '../core/config/zones.ts';
import type { Cluster, ClusterConfig, ClusterOptions, Replication } from '../index.ts';
import { parseReplication, replicationText } from './options.ts';
import type { Output } from './output.ts';
import { formatZoneLatency, hasZoneLatency, parseZoneLatency } from './zones.ts';

const LAST_RUN_FILE = 'last-run.json';

type OpenCluster = Pick<Cluster, 'config' | 'dataDir'>;

interface LastRun {
  readonly replication: Replication;
  /** True if that run had no `--replication`. The defaults can change when nodes join. */
  readonly hasDefaultQuorums: boolean;
  readonly zoneLatency: NonNullable<ClusterOptions['zoneLatencyMs']>;
}

/** Warns if the quorums or latencies differ from the directory's last run, and records this run. */
export function remarkOnLastRun(
  cluster: OpenCluster,
  options: ClusterOptions,
  output: Output,
): void {
  if (!runsNodes(cluster)) return;
  const { config } = cluster;
  const last = readLastRun(cluster);
  const isDefault = options.replication === undefined;
  for (const warning of [quorumWarning(config, isDefault, last), latencyWarning(config, last)]) {
    if (warning !== null) output.remark(`Warning: ${warning}`);
  }
  writeLastRun(cluster, isDefault, formatZoneLatency(config));
}

/** Records the explicit quorums of a command that has no zone options, and keeps the last latency. */
export function recordQuorums(cluster: OpenCluster): void {
  if (!runsNodes(cluster)) return;
  const latency = zoneLatencyOf(readLastRun(cluster)?.zoneLatency ?? 0);
  writeLastRun(cluster, false, formatZoneLatency(latency));
}

/** A command that joins another process uses the settings of that process, so it is not a new run. */
function runsNodes({ config, dataDir }: OpenCluster): boolean {
  return config.dataDir !== null && (!config.shared || isHostProcess(dataDir));
}

function quorumWarning(
  { replication }: ClusterConfig,
  isDefault: boolean,
  last: LastRun | null,
): string | null {
  if (last === null || (isDefault && last.hasDefaultQuorums)) return null;
  const [current, previous] = [replication, last.replication].map(replicationText);
  if (previous === current) return null;
  return `this run uses ${current}, but the last run of this data directory used ${previous}. To keep those quorums, pass --replication ${replicationFlag(last.replication)}.`;
}

function latencyWarning(config: ClusterConfig, last: LastRun | null): string | null {
  if (last === null || hasZoneLatency(config, last.zoneLatency)) return null;
  const latency = zoneLatencyOf(last.zoneLatency);
  const previous = formatZoneLatency(latency);
  // The advice lists the current pairs, because the last run may have added or removed a zone.
  const pairs = zonePairs([...zonesOf(config.nodes).keys()]).map(
    (pair) => `${pair.join(':')}=${latencyBetween(latency, ...pair)}ms`,
  );
  const flag = latency.zoneLatencies === undefined ? previous : pairs.join(',');
  return `this run has a zone latency of ${formatZoneLatency(config)}, but the last run of this data directory had ${previous}. To keep that latency, pass --zones ${zonesOptionOf(config.nodes)} --zone-latency ${flag}.`;
}

function replicationFlag({ n, r, w, local }: Replication): string {
  return `${n},${r},${w}${local ? ',local' : ''}`;
}

function readLastRun({ config, dataDir }: OpenCluster): LastRun | null {
  try {
    const stored = JSON.parse(fs.readFileSync(path.join(dataDir, LAST_RUN_FILE), 'utf8'));
    // The file may be left over from an earlier cluster in the same directory.
    if (stored.seed !== config.seed) return null;
    return {
      replication: parseReplication(stored.replication),
      hasDefaultQuorums: stored.hasDefaultQuorums === true,
      zoneLatency: parseZoneLatency(stored.zoneLatency),
    };
  } catch {
    return null;
  }
}

function writeLastRun(
  { config, dataDir }: OpenCluster,
  hasDefaultQuorums: boolean,
  zoneLatency: string,
): void {
  const file = path.join(dataDir, LAST_RUN_FILE);
  const replication = replicationFlag(config.replication);
  const stored = { seed: config.seed, replication, hasDefaultQuorums, zoneLatency };
  try {
    fs.rmSync(file, { force: true });
    createPrivateFile(file, `${JSON.stringify(stored)}\n`);
  } catch {
    // A full disk must not prevent the cluster from starting.
  }
}
