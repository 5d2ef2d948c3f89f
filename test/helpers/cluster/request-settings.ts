/** Builds request settings for tests that call a client directly. */
import type { RequestSettings } from '../../../lib/client/client.ts';
import type { Replication } from '../../../lib/core/config/replication.ts';

/**
 * Returns settings with a timeout of one second, no signal, no session and, by default, a sloppy
 * quorum.
 */
export function settingsOf(
  replication: Pick<Replication, 'n' | 'r' | 'w'> & Partial<Replication>,
): RequestSettings {
  return {
    replication: { pr: 0, pw: 0, strict: false, ...replication },
    timeoutMs: 1000,
    signal: null,
    required: [],
  };
}
