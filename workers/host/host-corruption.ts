/**
 * Restarts nodes so that they verify and salvage their files, either because a backup or a repair has
 * found corruption or because the application injects it. It also logs when a salvaged node is repaired.
 *
 * Invariant: a node's files are changed only while its store is closed.
 */
import type { ActorAddress, PartitionId } from '../../lib/core/base/address.ts';
import { messageOf, RingletError } from '../../lib/core/errors.ts';
import { corruptPage } from '../storage/store/corrupt-page.ts';
import { HighWaterMarkFile } from '../storage/store/high-water-mark.ts';
import { fileError } from '../storage/store/store-errors.ts';
import { hostTime } from '../system/host-time.ts';
import type { HostParts } from './host-state.ts';
import type { NodeSupervisor } from './node-supervisor.ts';

/** The shortest and the longest interval between two checks of whether a node is repaired. */
const POLL_MS_MIN = 50;
const POLL_MS_MAX = 2000;

interface HostCorruptionOptions extends HostParts {
  readonly supervisor: NodeSupervisor;
}

export class HostCorruption {
  private readonly options: HostCorruptionOptions;
  /** The salvaged nodes whose repair has not been logged yet. */
  private readonly unrepaired = new Set<ActorAddress>();

  constructor(options: HostCorruptionOptions) {
    this.options = options;
  }

  /** Implements `ClusterNode.corrupt`. */
  async inject(address: ActorAddress): Promise<void> {
    const { config, phase, nodes, supervisor } = this.options;
    phase.checkNotClosed();
    const node = nodes.get(address);
    if (config.durability === 'memory') {
      const problem = 'A cluster with durability "memory" has no files to corrupt';
      const advice = 'Open the cluster with durability "full".';
      throw new RingletError('RINGLET_FAULT_SPEC', problem, { advice });
    }
    const wasKilled = node.state === 'killed';
    // Only a running node can move its latest records from the write-ahead log to pages.
    if (node.state !== 'up') await supervisor.startOrReplace(address);
    const state = wasKilled ? 'killed' : 'down';
    if (!(await this.closeStore(address, state, 'stopped to corrupt its file'))) {
      const problem = `corrupt(): node ${node.id} was started or stopped concurrently, so its file was not changed`;
      const advice = 'Wait for the other operation to finish, then retry.';
      throw new RingletError('RINGLET_NODE_STOPPED', problem, { definite: true, advice });
    }
    try {
      this.corruptFile(address);
    } finally {
      if (!wasKilled) await supervisor.startOrReport(address);
    }
  }

  private corruptFile(address: ActorAddress): void {
    const { nodes, directory, onEvent } = this.options;
    const { id } = nodes.get(address);
    try {
      if (!corruptPage(directory.filesOf(id))) {
        const advice = 'Write some data first.';
        throw new RingletError('RINGLET_FAULT_SPEC', `Node ${id} has no records to corrupt`, {
          advice,
        });
      }
    } catch (error) {
      const problem = `Cannot corrupt the file of node ${id}: ${messageOf(error)}`;
      throw fileError(error, 'RINGLET_DATADIR', problem);
    }
    this.requestVerification(id);
    onEvent({ type: 'fault', fault: { type: 'corrupt', member: address } });
  }

  /** Implements `ClusterHost.checkFiles`. */
  async check(address: ActorAddress, partition: PartitionId | null): Promise<void> {
    const { config, nodes, supervisor } = this.options;
    if (!supervisor.isUp(address)) return;
    const { life } = nodes.get(address);
    const isRunning = (): boolean => nodes.find(address)?.life === life;
    const { control } = supervisor.threadOf(address);
    const problem = await control.call('checkStore', address, partition === null);
    if (!isRunning() || config.durability === 'memory') return;
    if (problem === null) {
      let hasMore = await control.call('beginVerification', address, partition);
      while (hasMore && isRunning()) hasMore = await control.call('continueVerification', address);
      return;
    }
    await this.salvage(address, `a repair has found corruption in its files: ${problem}`);
  }

  /**
   * Makes a node verify its files, and salvage them if they are corrupt. A node that the application
   * has killed does so at its next start.
   */
  async salvage(address: ActorAddress, reason: string): Promise<void> {
    const { config, nodes, supervisor } = this.options;
    const { id, state } = nodes.get(address);
    if (state === 'up' && !(await this.closeStore(address, 'down', reason))) return;
    this.requestVerification(id);
    if (state === 'up' || (state === 'down' && config.restartNodes)) {
      await supervisor.startOrReport(address);
    }
  }

  /**
   * Stops a node after flushing its write buffer, which has intact records even if its log does not.
   *
   * @returns `false` if the node was started or stopped concurrently
   */
  private async closeStore(
    address: ActorAddress,
    state: 'down' | 'killed',
    reason: string,
  ): Promise<boolean> {
    const { nodes, phase, supervisor } = this.options;
    const node = nodes.get(address);
    supervisor.setDown(address, state, reason, state === 'down');
    const { life } = node;
    await supervisor.notifyThread('closeNode', address);
    phase.checkNotClosed();
    return node.life === life;
  }

  private requestVerification(id: string): void {
    let mark: HighWaterMarkFile | null = null;
    try {
      mark = new HighWaterMarkFile(this.options.directory.filesOf(id).markPath);
      if (mark.stored !== null) mark.write(mark.stored, true);
    } catch {
      // The node's next start reports that its files are unusable.
    } finally {
      mark?.close();
    }
  }

  /** Logs an event once a salvaged node has repaired all the gaps that it can. */
  async watchRepair(address: ActorAddress): Promise<void> {
    const { nodes, phase, threads, onEvent } = this.options;
    if (this.unrepaired.has(address)) return;
    this.unrepaired.add(address);
    for (let delayMs = POLL_MS_MIN; ; delayMs = Math.min(POLL_MS_MAX, 1.2 * delayMs)) {
      await hostTime.sleep(delayMs, true);
      const node = nodes.find(address);
      if (phase.current === 'closed' || node === undefined) break;
      const control = threads.get(node.threadIndex)?.control;
      const states = await control?.call('nodeStates').catch(() => []);
      const state = states?.find((one) => one.address === address && one.life === node.life);
      if (state === undefined || state.gapCount > state.lostGapCount) continue;
      if (state.gapCount === 0 && state.behindCount > 0) continue;
      const type = state.gapCount === 0 ? 'repaired' : 'records-lost';
      onEvent({ type: 'fault', fault: { type, member: address } });
      break;
    }
    this.unrepaired.delete(address);
  }
}
