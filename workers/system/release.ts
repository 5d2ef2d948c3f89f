/**
 * Identifies the release of the running code. All threads and processes of a cluster must run the
 * same release, because their messages and shared memory have no stable format.
 */
import { packageVersion } from './version.ts';

/** A hash of the source files, which `build.js` defines. Two builds can have the same version. */
declare const RINGLET_BUILD: string | undefined;

/**
 * The version of all messages between processes. Code that runs from a source checkout has no build
 * hash, so raise this number with every incompatible change.
 */
const PROTOCOL = 21;

const sourceName = `${packageVersion} (protocol ${PROTOCOL})`;

export const releaseName: string =
  typeof RINGLET_BUILD === 'string' ? `${sourceName}, build ${RINGLET_BUILD}` : sourceName;

/** Checks the {@link releaseName} of a peer. Build hashes are compared if both sides have one. */
export function isSameRelease(name: unknown): boolean {
  return name === releaseName || name === sourceName || String(name).startsWith(`${releaseName},`);
}
