/** The settings of a request, for tests that call a client directly. */
import type { RequestSettings } from '../../../lib/api/client/client.ts';
import type { Replication } from '../../../lib/core/config/replication.ts';

/** By default a request has one second, no signal and no session, and may use fallbacks. */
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
