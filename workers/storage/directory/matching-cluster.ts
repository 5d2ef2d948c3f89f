/**
 * Checks that an existing cluster is the one that the application's options ask for. Its ID, its
 * fixed settings and the directories of its nodes must match the options that were given.
 */
import path from 'node:path';
import { suspiciousCall } from '../../../lib/core/base/suspicious-call.ts';
import { resolveLocation } from '../../../lib/core/config/location.ts';
import type { NodeConfig } from '../../../lib/core/config/node-options.ts';
import type { Given } from '../../../lib/core/config/option-group.ts';
import {
  defaultReplication,
  type Replication,
  resolveReplication,
} from '../../../lib/core/config/replication.ts';
import { checkStoredZones, type ZonesOption } from '../../../lib/core/config/zone-options.ts';
import { quote } from '../../../lib/core/errors.ts';
import { diskOf } from '../../../lib/core/ring/disks.ts';
import type { ClusterShape } from './cluster-file.ts';
import { type FoundCluster, searchCluster } from './cluster-search.ts';
import { directoryError, noClusterError } from './directory-error.ts';
import { findOwner, lockedError } from './directory-lock.ts';
import { CLUSTER_FILE } from './directory-names.ts';
import { locateNode } from './node-location.ts';
import { isSameDirectory } from './real-paths.ts';
import { checkNotRestoring, readRestoreMarker } from './restore-marker.ts';

/** The requirements that the user's options place on the cluster that is being opened. */
export interface ShapeOptions {
  /**
   * The fixed settings (initial nodes, partitions and replication factor) to use if a new cluster
   * is created.
   */
  readonly shape: ClusterShape;
  /**
   * The settings that the user gave explicitly. An existing cluster with different values for them
   * is rejected. For the remaining settings, its stored values are used.
   */
  readonly asked: readonly (keyof ClusterShape)[];
  /** The zones, if the user gave them. */
  readonly zones?: ZonesOption | undefined;
  /** The client's location, which must be a zone or a node of the cluster. */
  readonly location?: string | null;
  /** The user's replication options, whose local quorums the zones of a new cluster must meet. */
  readonly replication?: Given<Replication> | undefined;
  /** Whether a `replication.n` other than the stored one is rejected. @default false */
  readonly checksReplication?: boolean;
  /** Whether to create a cluster if the directory has none. @default true */
  readonly create?: boolean;
  /** Throws if the nodes of a new cluster could not start. It is called before the cluster is created. */
  readonly checkNewCluster?: () => void;
  /** The ID of the cluster that the directory must contain, or `null` to accept any cluster. */
  readonly clusterId?: string | null;
}

/** Returns all directories that the user has specified. @param name The `dataDir` option. */
export function givenDirectories(name: string, { shape }: ShapeOptions): string[] {
  return [name, ...shape.nodes.flatMap(({ folder: directory }) => directory ?? [])];
}

/**
 * Finds a cluster like {@link searchCluster}, and checks that it matches the options.
 *
 * @throws {RingletError} as `searchCluster`; RINGLET_DATADIR, RINGLET_DATADIR_FOREIGN,
 * RINGLET_RING_SIZE
 */
export function findMatchingCluster(name: string, options: ShapeOptions): FoundCluster | null {
  const found = searchCluster(givenDirectories(name, options));
  const { clusterId = null } = options;
  if (clusterId !== null && found?.cluster.clusterId !== clusterId) {
    const problem =
      found === null
        ? 'the cluster that this process opened is no longer in the directory'
        : 'the directory now contains a different cluster than the one that this process opened';
    const advice = 'Put the original data directory back, or mount its disk.';
    throw directoryError('RINGLET_DATADIR', name, problem, advice);
  }
  if (found === null && options.create === false) {
    const isRestoring = readRestoreMarker(name) !== null && findOwner(name) !== null;
    if (isRestoring) throw lockedError(name, 'a restore');
    checkNotRestoring(name);
    throw noClusterError(name);
  }
  if (found !== null) {
    checkShape(found, options);
    for (const node of options.shape.nodes) checkNodeDirectory(found, node);
    rejectOtherFactor(found, options);
  } else if (options.replication?.local === true) {
    const { nodes } = options.shape;
    resolveReplication(options.replication, defaultReplication(nodes.length), nodes);
  }
  // A failover must succeed even if the location's nodes have left the cluster since it was opened.
  if (clusterId === null) {
    const members = found?.cluster.membership?.ring.members ?? found?.cluster.members;
    resolveLocation(options.location, members ?? options.shape.nodes);
  }
  return found;
}

/**
 * Rejects options that differ from the cluster's stored settings. The option `nodes` may list
 * either the current members or the initial ones.
 */
function checkShape({ cluster, home }: FoundCluster, options: ShapeOptions): void {
  if (options.zones !== undefined) {
    // The ring is used, because `cluster.members` has no rack for a node that has just left it.
    const members = cluster.membership?.ring.members ?? cluster.members;
    checkStoredZones(cluster.nodes, members, options.zones);
  }
  // With several directories, racks are derived from disks and the user may list the nodes in any
  // order, so neither is compared.
  const hasDisks = [...cluster.nodes, ...cluster.members].some((node) => diskOf(node) !== null);
  const describe = (setting: ClusterShape[keyof ClusterShape]) =>
    typeof setting === 'number' ? String(setting) : describeNodes(setting, hasDisks);
  for (const name of options.asked) {
    const [found, asked] = [describe(cluster[name]), describe(options.shape[name])];
    if (found === asked || (name === 'nodes' && describe(cluster.members) === asked)) continue;
    const code = name === 'partitions' ? 'RINGLET_RING_SIZE' : 'RINGLET_DATADIR_FOREIGN';
    const way =
      name === 'nodes'
        ? ' To add or remove nodes, use `cluster.plan()`, or `join` and `leave` in the REPL.'
        : '';
    const problem = `the cluster was created with \`${name}\` set to ${found}, but the options specify ${asked}`;
    const advice = `Omit \`${name}\` to use the stored setting.${way}`;
    throw directoryError(code, path.join(home, CLUSTER_FILE), problem, advice);
  }
}

/** @throws {RingletError} RINGLET_SUSPICIOUS_CALL */
function rejectOtherFactor({ cluster, home }: FoundCluster, options: ShapeOptions): void {
  const { replication, checksReplication = false } = options;
  const stored = cluster.replicationFactor;
  const n = replication?.n ?? stored;
  if (n === stored || !checksReplication) return;
  const problem = `Cluster.open(): \`replication.n\` is ${n}, but ${quote(home)} was created with a replication factor of ${stored}, so bucket reads can miss earlier writes, and maps that were written with it reject all requests`;
  const advice = `Pass \`replication: { n: ${stored} }\`. To change N for buckets, pass \`allowReplicationChange: true\`, and see node_modules/ringlet/docs/buckets.md#raise-the-replication-factor.`;
  throw suspiciousCall(problem, advice);
}

function describeNodes(nodes: readonly NodeConfig[], hasDisks: boolean): string {
  const texts = nodes.map(({ id, weight, rack }) => {
    const details = [
      ...(weight === 1 ? [] : [`weight ${weight}`]),
      ...(rack === null || hasDisks ? [] : [`rack ${rack}`]),
    ];
    return details.length === 0 ? id : `${id} (${details.join(', ')})`;
  });
  return (hasDisks ? texts.sort() : texts).join(', ');
}

/**
 * Rejects a `folder` option that differs from the node's actual directory. Changing the option
 * moves no files, so the user would rely on a disk that holds no data.
 */
function checkNodeDirectory(found: FoundCluster, { id, folder: directory }: NodeConfig): void {
  if (directory === undefined || found.cluster.members.every((member) => member.id !== id)) return;
  const present = locateNode(found, id);
  if (present.problem !== null || isSameDirectory(present.path, directory)) return;
  const problem = `node ${id} keeps its files in ${quote(present.path)}, and changing \`folder\` does not move them`;
  const advice =
    'Pass the current directory. To move the node, use `cluster.plan().replace()`, or run `ringlet recover` with `--folder NODE=PATH`.';
  throw directoryError('RINGLET_DATADIR_FOREIGN', directory, problem, advice);
}
