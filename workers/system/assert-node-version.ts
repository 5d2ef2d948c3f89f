/**
 * Checks the Node.js version. The check must run before the native module is loaded, which would
 * crash an old Node.js without a message.
 */

import { checkNodeVersion } from '../../lib/core/base/node-version.ts';
import { RingletError } from '../../lib/core/errors.ts';

/** Throws RINGLET_NODE_VERSION if this version of Node.js is not supported. */
export function assertNodeVersion(): void {
  const problem = checkNodeVersion(process.versions.node);
  if (problem !== null) throw new RingletError('RINGLET_NODE_VERSION', problem);
}
