/** Runs programs in their own PID namespace, as containers do. */
import { spawnSync } from 'node:child_process';

/** The command prefix that runs a program in a new PID namespace. */
export const inContainer = ['unshare', '--pid', '--fork', '--mount-proc', '--kill-child'];

/** Returns true if PID namespaces can be created, which requires Linux and root. */
export function hasContainers(): boolean {
  return spawnSync(inContainer[0]!, [...inContainer.slice(1), 'true']).status === 0;
}
