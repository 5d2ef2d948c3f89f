/** Checks that the cluster in a folder is the one that the options of a program ask for. */
import path from 'node:path';
import type { NodeConfig } from '../../lib/config.ts';
import { quote } from '../../lib/errors.ts';
import { diskOf } from '../../lib/ring/disks.ts';
import type { ClusterShape } from './cluster-file.ts';
import { directoryError } from './directory-error.ts';
import { CLUSTER_FILE } from './directory-names.ts';
import { type FoundCluster, isSameFolder, locateNode, searchCluster } from './folder-search.ts';

/** The shape that the user wants the opened cluster to have. */
export interface ShapeOptions {
  /** The shape for a new folder. */
  readonly shape: ClusterShape;
  /**
   * The settings that the user gave explicitly. An existing folder with other values for them is
   * refused. For the remaining settings its own values are taken.
   */
  readonly asked: readonly (keyof ClusterShape)[];
  /** Whether a new cluster is created where there is none. @default true */
  readonly create?: boolean;
  /** The cluster that has to be in the folder. */
  readonly clusterId?: string | null;
}

/** All folders that the user has named. @param name The `dataDir`. */
export function folderNames(name: string, { shape }: ShapeOptions): string[] {
  return [name, ...shape.nodes.flatMap(({ folder }) => folder ?? [])];
}

/**
 * As {@link searchCluster}.
 *
 * @throws {RingletError} also RINGLET_DATADIR, RINGLET_DATADIR_FOREIGN, RINGLET_RING_SIZE
 */
export function findFittingCluster(name: string, options: ShapeOptions): FoundCluster | null {
  const found = searchCluster(folderNames(name, options));
  const { clusterId = null } = options;
  if (clusterId !== null && found?.cluster.clusterId !== clusterId) {
    const problem = `${found === null ? 'the cluster is' : 'another cluster is there, and the former one'} gone; put its folder back, or mount its disk`;
    throw directoryError('RINGLET_DATADIR', name, problem);
  }
  if (found === null && options.create === false) {
    throw directoryError('RINGLET_DATADIR', name, 'no cluster is there; is its disk mounted?');
  }
  if (found !== null) {
    checkShape(found, options);
    for (const node of options.shape.nodes) checkFolder(found, node);
  }
  return found;
}

/**
 * Refuses settings that differ from those of the folder. For `nodes` the present nodes are accepted
 * as well as the founding ones.
 */
function checkShape({ cluster, home }: FoundCluster, options: ShapeOptions): void {
  // With several folders the racks are their disks, and the order of the nodes is up to the user.
  const hasDisks = [...cluster.nodes, ...cluster.members].some((node) => diskOf(node) !== null);
  const describe = (setting: ClusterShape[keyof ClusterShape]) =>
    typeof setting === 'number' ? String(setting) : describeNodes(setting, hasDisks);
  for (const name of options.asked) {
    const [found, asked] = [describe(cluster[name]), describe(options.shape[name])];
    if (found === asked || (name === 'nodes' && describe(cluster.members) === asked)) continue;
    const code = name === 'partitions' ? 'RINGLET_RING_SIZE' : 'RINGLET_DATADIR_FOREIGN';
    const way = name === 'nodes' ? ', and let nodes join or leave by `cluster.plan()`' : '';
    const problem = `made with ${name} ${found}, not ${asked}: leave \`${name}\` out${way}`;
    throw directoryError(code, path.join(home, CLUSTER_FILE), problem);
  }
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

/** An option moves no files. Without this check the user would rely on a disk that has nothing. */
function checkFolder(found: FoundCluster, { id, folder }: NodeConfig): void {
  if (folder === undefined || found.cluster.members.every((member) => member.id !== id)) return;
  const present = locateNode(found, id);
  if (present.problem !== null || isSameFolder(present.path, folder)) return;
  const problem = `node ${id} has its files in ${quote(present.path)}; \`cluster.plan().replace\` moves a node to another folder`;
  throw directoryError('RINGLET_DATADIR_FOREIGN', folder, problem);
}
