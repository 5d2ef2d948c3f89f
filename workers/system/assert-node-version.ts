/**
 * Refuses a Node.js that is too old. This must be checked before the native module is loaded, which
 * would end the process without a message.
 */

import { checkNodeVersion } from '../../lib/core/base/node-version.ts';
import { RingletError } from '../../lib/core/errors.ts';

/** @throws {RingletError} RINGLET_NODE_VERSION */
export function assertNodeVersion(): void {
  const problem = checkNodeVersion(process.versions.node);
  if (problem !== null) throw new RingletError('RINGLET_NODE_VERSION', problem);
}
