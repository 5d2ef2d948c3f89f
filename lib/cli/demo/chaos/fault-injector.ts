/**
 * Fault injection for `ringlet replay`. It partitions and heals the network, and
 * kills and restarts a node.
 *
 * Invariant: after `end()`, the network is healed and every node is running.
 */
import { applyFault, type FaultTarget } from '../../../scenarios/apply-fault.ts';

/** The groups of nodes that a network partition separates. */
type NetworkPartition = readonly (readonly string[])[];

/**
 * Returns a partition that separates the first 40% of the nodes (two of five) from the others, or
 * `null` for a single node.
 */
export function minoritySplit(nodeIds: readonly string[]): NetworkPartition | null {
  if (nodeIds.length < 2) return null;
  const size = Math.max(1, Math.floor((nodeIds.length * 2) / 5));
  return [nodeIds.slice(0, size), nodeIds.slice(size)];
}

/**
 * Injects at most one network partition and one node failure at a time, reports each event, and
 * clears each fault after a time limit.
 */
export class FaultInjector {
  private readonly target: FaultTarget;
  private readonly onEvent: (event: string) => void;
  private isPartitioned = false;
  private downNode: string | null = null;
  private restarting: Promise<void> | null = null;
  private healTimer: NodeJS.Timeout | undefined;
  private restartTimer: NodeJS.Timeout | undefined;
  private failure: { readonly error: unknown } | null = null;

  /** @param onEvent Receives a description of each injected or cleared fault. */
  constructor(target: FaultTarget, onEvent: (event: string) => void) {
    this.target = target;
    this.onEvent = onEvent;
  }

  /**
   * Partitions the network unless it is already partitioned, and heals it after at most
   * `healAfterMs`.
   */
  async partition(healAfterMs: number): Promise<void> {
    const partition = minoritySplit(this.target.nodeIds);
    if (partition === null || this.isPartitioned) return;
    this.isPartitioned = true;
    await applyFault({ type: 'partition', groups: partition }, this.target);
    this.onEvent(`links cut: ${partition.map((group) => group.join(' ')).join(' | ')}`);
    this.healTimer = this.after(healAfterMs, () => this.heal());
  }

  async heal(): Promise<void> {
    if (!this.isPartitioned) return;
    clearTimeout(this.healTimer);
    this.isPartitioned = false;
    await applyFault({ type: 'heal' }, this.target);
    this.onEvent('links healed');
  }

  /** Kills the middle node unless it is already down, and restarts it after at most `restartAfterMs`. */
  async kill(restartAfterMs: number): Promise<void> {
    if (this.downNode !== null) return;
    const node = middle(this.target.nodeIds);
    this.downNode = node;
    await applyFault({ type: 'kill', names: [node] }, this.target);
    this.onEvent(`node ${node} killed`);
    this.restartTimer = this.after(restartAfterMs, () => this.restart());
  }

  /** Restarts the node that is down, if there is one. */
  restart(): Promise<void> {
    this.restarting ??= this.restartDownNode().finally(() => {
      this.restarting = null;
    });
    return this.restarting;
  }

  private async restartDownNode(): Promise<void> {
    const { downNode } = this;
    if (downNode === null) return;
    clearTimeout(this.restartTimer);
    await applyFault({ type: 'restart', names: [downNode] }, this.target);
    this.downNode = null;
    this.onEvent(`node ${downNode} restarted`);
  }

  /**
   * Clears the faults that are still active.
   * @throws the first error of a heal or restart that a timer has triggered
   */
  async end(): Promise<void> {
    await this.heal();
    await this.restart();
    if (this.failure !== null) throw this.failure.error;
  }

  private after(delayMs: number, action: () => Promise<void>): NodeJS.Timeout {
    return setTimeout(() => {
      action().catch((error: unknown) => {
        this.failure ??= { error };
      });
    }, delayMs);
  }
}

function middle(nodeIds: readonly string[]): string {
  return nodeIds[Math.floor(nodeIds.length / 2)]!;
}
