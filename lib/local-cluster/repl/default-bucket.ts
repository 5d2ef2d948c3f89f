/**
 * Reports the commands of a script that miss their key because they use the bucket `entries` by
 * default, whereas the interactive REPL uses the map of that name.
 *
 * Invariant: outside strict mode, the check changes neither a command's result nor any stored data.
 */
import { hostOf, isItemStored } from '../../../workers/internal.ts';
import { show } from '../../core/base/check.ts';
import { type CallPolicy, reportSuspicious } from '../../core/base/suspicious-call.ts';
import { isRingletError } from '../../core/errors.ts';
import type { Cluster } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import type { Output } from '../../terminal/output.ts';
import type { ReplTarget } from './command.ts';
import { itemOfName } from './map-entries.ts';

export const DEFAULT_NAME = 'entries';

/** The commands whose first argument is a key. */
const KEY_COMMANDS: readonly string[] = [
  'set',
  'get',
  'put',
  'delete',
  'replicas',
  'assert value',
  'assert siblings',
  'assert missing',
];

/** The timeout for listing the map. It is short, because it delays `keys` during an outage. */
const LIST_TIMEOUT_MS = 2000;

const ADVICE = `Pass \`--map ${DEFAULT_NAME}\` for the map that the interactive REPL uses, or \`--bucket ${DEFAULT_NAME}\` for the bucket.`;

/** Returns the check for a session that has not named its bucket. */
export function defaultBucketCheck(
  cluster: Cluster,
  output: Output,
): NonNullable<ReplTarget['checkDefault']> {
  const host = hostOf(cluster);
  const policy: CallPolicy = {
    // A background cluster has no REPL of its own, so its mode applies to the scripts that control it.
    strictMode:
      cluster.config.strictMode || ('hasStrictMode' in host && host.hasStrictMode === true),
    // A process warning would appear only once, and not next to the output of its command.
    warn: (_code, message) => output.remark(`Warning: ${message}`),
  };
  return async (command: string, word = ''): Promise<void> => {
    const found = await findInMap(cluster, command, word).catch((error: unknown) => {
      // The map may be unavailable, or the bucket's key may be invalid for a map.
      if (isRingletError(error) || error instanceof InputError) return null;
      throw error;
    });
    if (found === null) return;
    const problem = `\`${command}\` uses the bucket "${DEFAULT_NAME}" by default, but the map "${DEFAULT_NAME}" has ${found}`;
    reportSuspicious(policy, 'RINGLET_OPTION_SUSPICIOUS', problem, ADVICE);
  };
}

/** Describes what a command would have found in the map, or returns `null` if there is nothing. */
async function findInMap(cluster: Cluster, command: string, word: string): Promise<string | null> {
  if (KEY_COMMANDS.includes(command)) {
    const isStored = await isItemStored(cluster, DEFAULT_NAME, itemOfName(word), Date.now());
    return isStored ? `the key ${show(word)}` : null;
  }
  if (command !== 'keys') return null;
  const map = cluster.map(DEFAULT_NAME, { location: null });
  const keys = map.keys({ prefix: word, limit: 1, copy: 'any', timeoutMs: LIST_TIMEOUT_MS });
  for await (const _ of keys) return 'matching keys';
  return null;
}
