/** Applies the faults of a served cluster that affect the links between its nodes. */
import type { Cluster } from '../index.ts';
import type { FaultOptions } from './fault-options.ts';

/**
 * The network faults that are removed when a server's faults change. `own` removes only those that
 * the server has injected, for a cluster into which the REPL injects faults too. With `none`,
 * the faults of requests never reach the cluster, whose host a simulation may have stopped.
 */
export type HealScope = 'all' | 'own' | 'none';

/**
 * The maximum staleness of an injected stale read. It misses only the writes of this many
 * milliseconds.
 */
export const STALE_MS = 1000;

const LAG_RULE = 'serve: late copies';

/** Each lagging link needs a message rule, and the network limits the number of rules. */
const LAGGING_LINK_COUNT_MAX = 128;

type LinkedCluster = Pick<Cluster, 'network' | 'nodeIds' | 'config'>;

export class LinkFaults {
  private readonly cluster: LinkedCluster;
  private readonly scope: HealScope;
  /** The functions that remove the faults that are currently injected. */
  private readonly removers: (() => Promise<void>)[] = [];

  constructor(cluster: LinkedCluster, scope: HealScope) {
    this.cluster = cluster;
    this.scope = scope;
  }

  /** Replaces the earlier link faults. */
  async set({ cutOff = [], latencyMs = 0, staleReads = 0 }: FaultOptions): Promise<void> {
    if (this.scope === 'none') return;
    const { network } = this.cluster;
    const removers = this.removers.splice(0);
    if (this.scope === 'all') await network.heal();
    else for (const remove of removers) await remove();
    if (latencyMs > 0) {
      await network.setDefault({ latencyMs });
      this.removers.push(() => network.setDefault(null));
    }
    if (cutOff.length > 0) await this.isolate([...new Set(cutOff)]);
    if (staleReads > 0) await this.delayReplication();
  }

  private async isolate(ids: readonly string[]): Promise<void> {
    const { network } = this.cluster;
    if (this.scope === 'all') return network.partition(ids.map((id) => [id]));
    // A network has only one partition at a time, so the links are blocked instead. That keeps a
    // partition that the user has created.
    const change = async (action: 'block' | 'unblock') => {
      const { nodeIds } = this.cluster;
      for (const id of ids.filter((one) => nodeIds.includes(one))) {
        const others = nodeIds.filter((other) => other !== id);
        if (others.length === 0) continue;
        await network[action]([id], others);
        await network[action](others, [id]);
      }
    };
    await change('block');
    this.removers.push(() => change('unblock'));
  }

  /**
   * Delays the replication from each node to the next one, so that at most one replica of a write
   * lags. Anti-entropy is blocked, because it would deliver some writes early.
   */
  private async delayReplication(): Promise<void> {
    const { nodeIds, network, config } = this.cluster;
    // With fewer than three replicas, a write waits for all of them, so none can be stale.
    if (Math.min(config.replication.n, nodeIds.length) < 3) return;
    const verdict = { type: 'delay', delayMs: STALE_MS } as const;
    for (const [index, from] of nodeIds.slice(0, LAGGING_LINK_COUNT_MAX).entries()) {
      const to = nodeIds[(index + 1) % nodeIds.length]!;
      const filter = { from: [from], to: [to], kinds: ['ReplicaPut'] } as const;
      this.removers.push(await network.rule(`${LAG_RULE} from ${from}`, filter, verdict));
    }
    // Dropping all three message kinds also stops anti-entropy exchanges that are already in
    // progress.
    const kinds = ['SyncRoots', 'SyncLeaves', 'SyncKeys'] as const;
    this.removers.push(await network.rule('serve: no comparisons', { kinds }, { type: 'drop' }));
  }
}
