/**
 * Resolves the arguments of the REPL's `use` command to a map or a bucket. It succeeds even if too
 * many nodes are down to list the existing ones.
 */
import { isTransient } from '../../core/base/transient.ts';
import { InputError } from '../../terminal/exit.ts';
import { type CollectionRef, type ListOptions, type ReplTarget, usageError } from './command.ts';
import { readNodes } from './status-command.ts';

type Kind = CollectionRef['kind'];

/** The timeout of a listing while a fault may keep nodes from responding. */
const FAULT_TIMEOUT_MS = 3000;

export interface ResolvedCollection {
  readonly collection: CollectionRef;
  /** A remark to print after the name, or `null` if there is none. */
  readonly note: string | null;
}

/**
 * Resolves `use NAME` or `use KIND NAME`. A name without a kind means a map, unless only a bucket
 * has that name.
 * @param usedKinds The kind with which this session last used each name. It decides if the cluster
 * cannot list its maps and buckets.
 */
export async function resolveCollection(
  [first, second]: readonly [string, string | undefined],
  target: ReplTarget,
  usedKinds: ReadonlyMap<string, Kind>,
): Promise<ResolvedCollection> {
  if (second === undefined && (first === 'map' || first === 'bucket'))
    throw new InputError(
      `The name is missing. To use a map that is named "${first}", type \`use map ${first}\`.`,
    );
  const name = second ?? first;
  const timeout = (await hasFaults(target)) ? { timeoutMs: FAULT_TIMEOUT_MS } : {};
  /** Resolves to `null` if the listing fails because nodes are unavailable. */
  const exists = async (kind: Kind, options: ListOptions): Promise<boolean | null> => {
    try {
      return (await (kind === 'map' ? target.maps(options) : target.buckets(options))).includes(
        name,
      );
    } catch (error) {
      if (!isTransient(error)) throw error;
      return null;
    }
  };
  if (second !== undefined) {
    if (first !== 'map' && first !== 'bucket') throw usageError('use', '[map|bucket] NAME');
    const isEmpty = (await exists(first, timeout)) === false;
    return { collection: { kind: first, name }, note: isEmpty ? 'empty' : null };
  }
  // One replica of each partition may miss recent writes, so it is asked only if a quorum fails.
  const attempts: ListOptions[] = [timeout, { ...timeout, r: 1 }];
  for (const options of attempts) {
    const [isMap, isBucket] = await Promise.all([
      exists('map', options),
      exists('bucket', options),
    ]);
    if (isMap === true) return { collection: { kind: 'map', name }, note: null };
    if (isMap === null || isBucket === null) continue;
    if (isBucket) return { collection: { kind: 'bucket', name }, note: null };
    if (options.r === undefined) return { collection: { kind: 'map', name }, note: 'empty' };
  }
  const kind = usedKinds.get(name);
  if (kind !== undefined) return { collection: { kind, name }, note: null };
  return {
    collection: { kind: 'map', name },
    note: `assumed to be a map, because nodes are unavailable; for a bucket, type \`use bucket ${name}\``,
  };
}

/** True if a node is not running, or the network has an injected fault. */
export async function hasFaults(target: ReplTarget): Promise<boolean> {
  const [{ nodes }, faults] = await Promise.all([readNodes(target), target.network.faults()]);
  return faults.length > 0 || nodes.some(({ state }) => state !== 'running');
}
