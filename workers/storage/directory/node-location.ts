/**
 * Finds the data directory that has a node's files. This is the only lookup from a node to its
 * directory, whether the cluster is open or not. `directory-names.ts` names the files in it.
 */
import { quote } from '../../../lib/core/errors.ts';
import type { DirectoryProblem } from '../../../lib/core/runtime/host.ts';

interface WithNodes {
  readonly nodes: readonly string[];
}

interface ListedDirectory extends WithNodes {
  readonly path: string;
  readonly trouble: DirectoryProblem | null;
}

/** The directories of an open or closed cluster. */
interface ClusterLayout {
  /** The cluster's directories. The array is empty if {@link home} is the only one. */
  readonly folders: readonly ListedDirectory[];
  /** The path of the directory through which the cluster was found. */
  readonly home: string;
}

/** Returns the directory in the list that has a node's files. */
export function directoryOfNode<Directory extends WithNodes>(
  directories: readonly Directory[],
  nodeId: string,
): Directory | undefined {
  return directories.find(({ nodes }) => nodes.includes(nodeId));
}

/**
 * Returns the path of a node's directory, and the reason if it is unavailable. A directory that the
 * cluster has stopped using must not be read, because its files are outdated.
 */
export function locateNode({ folders, home }: ClusterLayout, nodeId: string) {
  const { path = home, trouble = null } = directoryOfNode(folders, nodeId) ?? {};
  return { path, problem: trouble && `${quote(path)}: ${trouble.detail}` };
}
