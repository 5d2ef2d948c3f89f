/**
 * Starts the DynamoDB and Redis servers for a command. If a server cannot listen, the error names
 * the option to change.
 */

import { resourceAdviceFor } from '../../workers/system/system-errors.ts';
import { MAJORITY, quorumSize } from '../core/base/quorum-size.ts';
import type { Cluster, ClusterConfig } from '../index.ts';
import { InputError } from '../terminal/exit.ts';
import type { Output } from '../terminal/output.ts';
import type { FaultSelector } from './fault-selector.ts';
import type { HealScope } from './link-faults.ts';
import { openServed, type ServedCluster, type ServeOptions } from './own-cluster.ts';

/**
 * Starts the servers for a cluster.
 * @param trial The selector that decides which requests get faults under `ringlet try`, or `null`.
 * @throws {InputError} if a server cannot listen on its address or port
 */
export async function listen(
  cluster: Cluster,
  options: ServeOptions,
  trial: FaultSelector | null = null,
  healScope: HealScope = 'all',
): Promise<ServedCluster> {
  try {
    return await openServed(cluster, options, trial, healScope);
  } catch (error) {
    const { syscall, code, port } = error as NodeJS.ErrnoException & { port?: number };
    if (syscall === 'getaddrinfo' || code === 'EADDRNOTAVAIL') {
      throw new InputError(
        `Cannot listen on ${options.host}, because it is not an address of this machine. Choose another address with --host.`,
      );
    }
    if (syscall !== 'listen') throw error;
    const option = port === options.port ? '--port' : '--redis-port';
    const reason = code === 'EADDRINUSE' ? 'is in use' : `cannot be used (${code})`;
    const advice = resourceAdviceFor(error) ?? `Choose another port with ${option}.`;
    throw new InputError(`Port ${port} ${reason}. ${advice}`);
  }
}

/** Tells the user if the cluster's R and W differ from the majority quorums that the servers use. */
export function remarkOnQuorums({ replication, nodes }: ClusterConfig, output: Output): void {
  const { n, r, w, local } = replication;
  const replicaCount = Math.min(n, nodes.length);
  const majority = quorumSize(MAJORITY, replicaCount);
  if (r === majority && w === majority && !local) return;
  output.remark(
    `${local ? 'The local quorums ' : ''}R=${r} and W=${w} do not apply to DynamoDB and Redis requests. Their writes and consistent reads always use a majority of the replicas (${majority} of ${replicaCount}).`,
  );
}
