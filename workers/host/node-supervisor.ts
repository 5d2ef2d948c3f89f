/**
 * The supervisor of nodes. It starts and stops nodes on their threads, and restarts those that
 * fail. After disk errors, it retries with exponential backoff.
 *
 * Invariants:
 * 1. A node is announced as up only after its store is open and every thread knows that it is up.
 *    The nodes of an opening cluster need no announcements, because they take their first turn together.
 * 2. A store that has lost data is replaced only if the other nodes have every acknowledged
 *    write. A node that the application wipes or removes is exempt, but causes a warning.
 */
import { existsSync } from 'node:fs';
import { shareOf } from '../../lib/client/host-read-caches.ts';
import type { NodeStatus } from '../../lib/client/node-health.ts';
import type { SharedMemory } from '../../lib/client/shared-cache-reads.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { runDetached } from '../../lib/core/base/async-context.ts';
import { memoize } from '../../lib/core/base/memoize.ts';
import { clusterQuorums, currentQuorums } from '../../lib/core/config/replication.ts';
import { decodeError } from '../../lib/core/error-serialization.ts';
import { adviceOf, isRingletError, problemOf, quote, RingletError } from '../../lib/core/errors.ts';
import { diskOf } from '../../lib/core/ring/disks.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import {
  decodeMembershipState,
  encodeMembershipState,
} from '../../lib/core/ring/membership-codec.ts';
import type { LostStore } from '../../lib/core/runtime/host.ts';
import { haveAllWrites } from '../../lib/core/runtime/loss-tolerance.ts';
import type { LowFactor } from '../../lib/core/runtime/low-factors.ts';
import { hasOlderFormat } from '../storage/store/store-file.ts';
import { setTimeout } from '../system/host-time.ts';
import { ioThreadLimitOf, ioThreads } from '../system/io-threads.ts';
import { virtualHost } from '../system/virtual-host.ts';
import { canceledStartError } from '../transport/control.ts';
import type {
  ClosedNode,
  NodeTask,
  Peers,
  StoreSettings,
  ThreadNotice,
} from '../transport/thread-messages.ts';
import { DiskRetries, MIGRATION_BACKOFF_MS } from './disk-retries.ts';
import { isDiskError, isStoreLoss, type StartedNode } from './first-start.ts';
import type { HostedNode, HostParts } from './host-state.ts';
import type { StoreMigrations } from './store-migrations.ts';
import { isThreadGone, type Thread } from './thread-fleet.ts';

const encodeOnce = memoize(encodeMembershipState);

interface NodeSupervisorOptions extends HostParts {
  readonly storeSettings: Partial<StoreSettings>;
  readonly migrations: StoreMigrations;
  readonly memory: SharedMemory | null;
  /**
   * Returns what a starting node must know about the ring: the latest membership, and whether
   * partition transfers are paused.
   */
  readonly ring: () => { readonly latest: MembershipState; readonly areTransfersPaused: boolean };
  readonly onLowFactor: (found: LowFactor) => void;
  /**
   * Called when a node has gone up or down, after the threads were notified.
   *
   * @param reason The reason for the event, or `null` if only the clients are to be notified.
   */
  readonly onStatus: (address: ActorAddress, status: NodeStatus, reason: string | null) => void;
}

export class NodeSupervisor {
  private readonly options: NodeSupervisorOptions;
  private readonly diskRetries = new DiskRetries();
  private readonly starts = new Set<Promise<unknown>>();

  constructor(options: NodeSupervisorOptions) {
    this.options = options;
  }

  isUp(address: ActorAddress): boolean {
    const { phase, nodes } = this.options;
    return phase.current !== 'closed' && nodes.find(address)?.state === 'up';
  }

  /** The nodes that are down, including members of the ring that this host does not run. */
  get downNodes(): ActorAddress[] {
    const { members } = this.options.ring().latest.ring;
    const known = [...this.options.nodes.addresses, ...members.map(({ address }) => address)];
    return [...new Set(known)].filter((node) => !this.isUp(node));
  }

  /** The nodes that stay down because their stores have lost data. */
  get lostStores(): LostStore[] {
    return this.options.nodes.entries.flatMap(([, { id, state, storeLoss, startingLife }]) =>
      state === 'down' && startingLife < 0 && storeLoss !== null
        ? [{ id, code: storeLoss.code, problem: problemOf(storeLoss) }]
        : [],
    );
  }

  /**
   * Returns the thread of a node. @throws {RingletError} RINGLET_NODE_STOPPED if that thread is not
   * running
   */
  threadOf(address: ActorAddress): Thread {
    const { phase, nodes, threads } = this.options;
    phase.checkNotClosed();
    const thread = threads.get(nodes.get(address).threadIndex);
    if (thread !== undefined) return thread;
    throw new RingletError('RINGLET_NODE_STOPPED', "The node's worker thread is not running", {
      definite: true,
      advice: 'Start the node and its thread with `cluster.node(id).restart()`, then retry.',
    });
  }

  // ------------------------------------------------------------------- Starting and stopping nodes

  /**
   * Opens a node's store and starts the node, killing it first if it is running. Also starts the
   * node's thread if that has exited.
   *
   * @param peers Whether other nodes have the data that the store may have lost.
   */
  async start(address: ActorAddress, peers: Peers): Promise<StartedNode> {
    const { nodes, directory, migrations } = this.options;
    const node = nodes.get(address);
    if (!this.mayStart(node)) throw directory.directories.errorOf(node.id);
    const life = ++node.life;
    node.state = 'down';
    node.isAtRest = false;
    node.startingLife = life;
    const isMigration = this.needsMigration(node);
    const run = () => this.startLife(address, node, life, peers, isMigration);
    const started = isMigration ? migrations.enqueue(run) : run();
    this.starts.add(started);
    try {
      return await started;
    } catch (error) {
      node.storeLoss = isStoreLoss(error) ? error : null;
      throw error;
    } finally {
      this.starts.delete(started);
      if (node.startingLife === life) node.startingLife = -1;
    }
  }

  private async startLife(
    address: ActorAddress,
    node: HostedNode,
    life: number,
    peers: Peers,
    isMigration: boolean,
  ): Promise<StartedNode> {
    const { nodes, threads, phase, directory, memory, redundancy } = this.options;
    const { threadIndex } = node;
    await threads.settled(threadIndex);
    this.checkLife(node, life);
    if (threads.get(threadIndex) === undefined) threads.start(threadIndex);
    const thread = this.threadOf(address);
    const isOpening = phase.current === 'opening';
    const { latest, areTransfersPaused } = this.options.ring();
    const disk = diskOf(
      latest.ring.members.find((one) => one.address === address) ?? { rack: null },
    );
    // A delay of 0 is also sent, because the thread may remember an earlier node with this address.
    if (phase.current === 'open') threads.notify(thread, [], 'slowDisk', address, node.diskDelayMs);
    const ioThreadLimit = ioThreadLimitOf(this.options.config, directory.directories.areSeveral);
    ioThreads.raiseLimit(ioThreadLimit);
    const isThreadIdle = isOpening || !nodes.onThread(threadIndex).some((one) => this.isUp(one));
    const started = thread.control.call('startNode', {
      node: this.taskOf(address, node),
      isSuspect: node.isSuspect,
      peers,
      ioThreadLimit,
      membership: encodeOnce(latest),
      arePaused: areTransfersPaused,
      down: isOpening ? [] : this.downNodes.filter((other) => other !== address),
      isBehind: disk !== null && redundancy.mustCatchUp(disk),
      isFounding: isOpening && directory.isNew,
      isOpening,
      // A migration takes long, and the thread may be that of the application.
      mayBlock: isThreadIdle && !isMigration,
      life,
      memory: memory && shareOf(memory, address),
    });
    if (node.skewMs !== 0) threads.notify(thread, [], 'skewClock', address, node.skewMs);
    const { open, state, lowFactors, ...report } = await started.finally(() =>
      phase.checkNotClosed(),
    );
    this.checkLife(node, life);
    for (const found of lowFactors) this.options.onLowFactor(found);
    node.lastState = state;
    node.isStoreGivenUp = false;
    // While the cluster is opening, the latest commits of all nodes are saved later, in a single
    // write of `cluster.json`.
    if (phase.current === 'open') {
      const isFirst = directory.progressTracker.of(node.id) === null;
      this.saveProgress([node]);
      if (isFirst || !directory.directories.areSeveral) await directory.directories.saved();
      this.checkLife(node, life);
    }
    node.state = 'up';
    node.isExcluded = false;
    node.startProblem = null;
    node.storeLoss = null;
    // A store whose last session had a disk error must start a new incarnation. On a full disk it
    // could not write one yet, so the flag stays set for the next start.
    node.isSuspect &&= state.isReadOnly;
    if (!isOpening) await threads.notifyAll('setMemberStatus', address, 'up');
    this.checkLife(node, life);
    this.options.onStatus(address, 'up', open.status);
    const { status } = open;
    if (status !== 'created' && status !== 'opened') {
      const { directories } = directory;
      const isNamed = directories.areSeveral && open.detail !== '';
      const detail = isNamed
        ? `${quote(directories.pathOf(node.id))}: ${open.detail}`
        : open.detail;
      this.options.onEvent({ type: 'store', member: address, status, detail });
    }
    const ring = decodeMembershipState(report.ring);
    return { ...report, ring, open, hasAmnesia: state.hasAmnesia };
  }

  /**
   * Records in `cluster.json` that nodes have started, and their latest commits.
   *
   * @param nodes The nodes to record. The default is {@link nodesWithState}.
   */
  saveProgress(nodes: readonly HostedNode[] = this.nodesWithState): void {
    const { config, directory, phase } = this.options;
    if (config.durability === 'memory') return;
    // A killed node has not fsynced its last commits. If they were recorded, a power loss would look like
    // a rollback, which the only node of a cluster rejects.
    const skipsKilled = config.durability === 'normal' && this.options.nodes.count === 1;
    directory.progressTracker.update(
      nodes.map(({ id, state, lastState }) => ({
        id,
        progress: skipsKilled && state === 'killed' ? null : lastState!.progress,
      })),
      phase.current !== 'open',
    );
  }

  /** Records the final commits of closed stores, and returns the nodes whose state it has updated. */
  onClosed(closed: readonly ClosedNode[]): HostedNode[] {
    return closed.flatMap(({ address, life, progress }) => {
      const node = this.options.nodes.find(address);
      if (node?.lastState?.life !== life || progress === null) return [];
      node.lastState = { ...node.lastState, progress };
      return node;
    });
  }

  /** The nodes that are up or were killed by the application, and whose last state is known. */
  get nodesWithState(): HostedNode[] {
    return this.options.nodes.entries
      .map(([, node]) => node)
      .filter((node) => node.state !== 'down' && node.lastState !== null && !node.isStoreGivenUp);
  }

  /**
   * True if the node's directory is usable. A node that is excluded from quorums also needs free
   * space on its disk.
   */
  private mayStart({ id, isExcluded }: HostedNode): boolean {
    const { directories } = this.options.directory;
    return isExcluded
      ? directories.isUsable(id) && directories.isHealthy(id)
      : directories.isUsable(id);
  }

  private needsMigration({ id }: HostedNode): boolean {
    const { config, directory } = this.options;
    return config.durability !== 'memory' && hasOlderFormat(directory.filesOf(id).storePath);
  }

  private taskOf(address: ActorAddress, { id }: HostedNode): NodeTask {
    const { config, directory, storeSettings } = this.options;
    return {
      address,
      id,
      ...directory.filesOf(id),
      note: directory.progressTracker.of(id),
      durability: config.durability,
      writesDirectly: false,
      ...storeSettings,
    };
  }

  private checkLife(node: HostedNode, life: number): void {
    this.options.phase.checkNotClosed();
    if (node.life !== life) throw canceledStartError();
  }

  /** Stops a node immediately, as a crash would. The node is not restarted automatically. */
  async kill(address: ActorAddress, reason: string): Promise<void> {
    const node = this.options.nodes.get(address);
    this.setDown(address, 'killed', reason);
    const { life } = node;
    const thread = this.options.threads.get(node.threadIndex);
    const state = await thread?.control.call('killNode', address).catch((error: unknown) => {
      if (!isThreadGone(error)) throw error;
    });
    if (node.life === life) node.lastState = state ?? node.lastState;
  }

  /**
   * Stops a node because of a problem with its disk. The node is restarted when the disk is usable
   * again.
   */
  async stopForDisk(address: ActorAddress, reason: string): Promise<void> {
    const { config, nodes } = this.options;
    const node = nodes.get(address);
    // A node that is down may be in the middle of starting. Incrementing its generation number
    // (`life`) cancels that start.
    if (node.state === 'up') this.setDown(address, 'down', reason);
    else node.life++;
    const { life } = node;
    await this.notifyThread('killNode', address);
    const isWaiting = config.restartNodes && nodes.find(address)?.life === life;
    if (isWaiting && this.mayStart(node)) this.retryAfterDiskError(address);
  }

  /**
   * Makes a node's thread stop the node, or discard the killed node's in-memory data. It does
   * nothing if the thread is not running.
   */
  async notifyThread(
    method: 'killNode' | 'closeNode' | 'forgetNode',
    address: ActorAddress,
  ): Promise<void> {
    const { threads, nodes } = this.options;
    const thread = threads.get(nodes.get(address).threadIndex);
    if (thread !== undefined) await threads.notify(thread, [], method, address);
  }

  /** Delays the fsyncs of a node, whether or not the node or its thread is running. */
  async slowDisk(address: ActorAddress, delayMs: number): Promise<void> {
    const { threads, nodes } = this.options;
    const node = nodes.get(address);
    if (node.diskDelayMs === 0 && delayMs === 0) return;
    node.diskDelayMs = delayMs;
    const thread = threads.get(node.threadIndex);
    if (thread !== undefined) await threads.notify(thread, [], 'slowDisk', address, delayMs);
  }

  /**
   * Marks a node as down and notifies the threads and clients.
   *
   * @param willReturn True if the node is restarted immediately, so that requests may wait for it.
   */
  setDown(
    address: ActorAddress,
    state: 'down' | 'killed',
    reason: string,
    willReturn = false,
  ): void {
    const node = this.options.nodes.get(address);
    node.state = state;
    node.life++;
    this.options.threads.notifyAll('setMemberStatus', address, 'down');
    this.options.onStatus(address, willReturn ? 'returning' : 'down', reason);
  }

  // -------------------------------------------------------- Handling failures and restarting nodes

  /**
   * Marks the nodes of a thread that has exited as down.
   *
   * @returns the nodes to restart with the thread
   */
  onThreadEnded(threadIndex: number, cause: RingletError, willRestart: boolean): ActorAddress[] {
    const { nodes } = this.options;
    const stopped = nodes.onThread(threadIndex).filter((a) => nodes.get(a).state !== 'killed');
    for (const address of stopped) {
      this.setDown(address, 'down', downReason(problemOf(cause), willRestart), willRestart);
    }
    return willRestart ? stopped : [];
  }

  /** Handles a node that its thread has stopped after an error in a handler, commit or fsync. */
  onNodeFailed({ address, error }: Extract<ThreadNotice, { type: 'node-failed' }>): void {
    const { config, directory, nodes, threads } = this.options;
    const node = nodes.get(address);
    // A disk error is not the thread's fault, so it does not count toward the thread's restart
    // limit. Once reopened, the store may still serve reads.
    const cause = decodeError(error);
    const isOfDisk = isDiskError(cause);
    const willRestart = isOfDisk ? config.restartNodes : threads.mayRestart(node.threadIndex);
    if (error.code === 'RINGLET_STORE_FAILED') node.isSuspect = true;
    const reason = downReason(problemOf(cause), willRestart);
    const backoffMs = willRestart && isOfDisk ? this.diskRetries.nextBackoffMs(address) : 0;
    // With several directories, the failed disk may be taken offline before the node has started.
    const isPrompt = !isOfDisk || (backoffMs === 0 && !directory.directories.areSeveral);
    this.setDown(address, 'down', reason, willRestart && isPrompt);
    if (willRestart && isOfDisk) this.retryAfterDiskError(address, backoffMs);
    else if (willRestart) this.startInBackground(address);
  }

  /** Restarts a node. A failure is reported as an event, because no caller waits for the result. */
  startInBackground(address: ActorAddress): void {
    void this.startOrReport(address);
  }

  /** Works like {@link startInBackground}, and resolves when the attempt has finished. */
  async startOrReport(address: ActorAddress): Promise<void> {
    // If the directory is unavailable, `HostDisks` calls this method again when it returns.
    if (!this.mayStart(this.options.nodes.get(address))) return;
    await this.startOrReplace(address).catch((error: unknown) => {
      // The failure is not reported here if the thread has exited or the node was stopped
      // concurrently, because the handlers of those events take care of the node.
      const isHandled = this.options.phase.current === 'closed' || isThreadGone(error);
      if (!isHandled) this.onStartFailed(address, error);
    });
  }

  /**
   * Starts a node. If its store has lost data, the store is replaced, but only if the other nodes
   * have all of that data. Otherwise the corrupt file is left untouched, because the files of
   * the other nodes may turn out to be corrupt too.
   */
  async startOrReplace(address: ActorAddress): Promise<void> {
    const { nodes } = this.options;
    try {
      await this.start(address, nodes.count > 1 ? 'unsure' : 'none');
    } catch (error) {
      const node = nodes.get(address);
      const { life, state } = node;
      if (!isStoreLoss(error) || state === 'killed') throw error;
      if (!(await this.canTolerateLossOf(address))) {
        // A node that is starting concurrently counts only once its store has opened.
        await Promise.allSettled(this.starts);
        if (!(await this.canTolerateLossOf(address))) throw error;
      }
      this.checkLife(node, life);
      await this.start(address, 'some');
    }
  }

  /**
   * True if the other nodes have every acknowledged write of a node's partitions. A node counts only if:
   * - it is up, or the application has killed it;
   * - it is not recovering from a loss of its own;
   * - its store still exists, since the files of all nodes may have been deleted.
   */
  async canTolerateLossOf(address: ActorAddress): Promise<boolean> {
    const { config, directory, nodes, threads, phase, ring, redundancy } = this.options;
    phase.checkNotClosed();
    const states = (await threads.callAll('nodeStates')).flat();
    const byAddress = new Map(states.map((state) => [state.address, state]));
    const complete = nodes.entries.filter(([other, node]) => {
      if (other === address || node.state === 'down' || node.isStoreGivenUp) return false;
      const polled = byAddress.get(other);
      const state = polled?.life === node.life ? polled : node.lastState;
      const { storePath } = directory.filesOf(node.id);
      // An in-memory node on a worker thread loses its store when it is killed.
      const hasStore =
        config.durability === 'memory'
          ? node.state === 'up' || (config.threads === 0 && virtualHost === null)
          : virtualHost !== null || existsSync(storePath);
      return hasStore && state?.hasAmnesia === false;
    });
    const addresses = complete.map(([other]) => other);
    const latest = ring().latest.ring;
    const quorums = currentQuorums(clusterQuorums(config), latest.members);
    return haveAllWrites(addresses, latest, quorums, redundancy.state, address);
  }

  /** Discards a killed node's in-memory data, and warns if writes may be lost with its store. */
  async giveUpStore(address: ActorAddress, verb: 'wiped' | 'removed'): Promise<void> {
    const node = this.options.nodes.get(address);
    const hadStore = !node.isStoreGivenUp;
    node.isStoreGivenUp = true;
    await this.notifyThread('forgetNode', address);
    // The check fails only if the cluster closes or a thread exits, which must not fail the caller.
    if (!hadStore || (await this.canTolerateLossOf(address).catch(() => true))) return;
    const text = `Node ${node.id} was ${verb}, but the other nodes may not have all of its writes. Keys can revert to older values, transactions can be partly applied, and indexes can miss items until you drop and recreate them. Run \`cluster.repair()\` with all nodes up before you give up another node.`;
    runDetached(() => process.emitWarning(text, { code: 'RINGLET_WRITES_AT_RISK' }));
  }

  /** Reports a failed start, and schedules a retry if the error may be transient. */
  onStartFailed(address: ActorAddress, error: unknown): void {
    const { config, nodes } = this.options;
    const node = nodes.find(address);
    // If the application has killed the node in the meantime, the node must stay down.
    if (node === undefined || node.state === 'killed') return;
    const isTransient = isDiskError(error) || (isStoreLoss(error) && nodes.count > 1);
    const willRetry = (isTransient || !this.mayStart(node)) && config.restartNodes;
    const outlook = willRetry ? ' and will keep retrying' : '';
    // The event includes the error's advice only for disk errors. Other errors advise on opening a
    // cluster, which does not apply to a node that recovers automatically.
    const advice = isDiskError(error) ? adviceOf(error) : undefined;
    const reason = `the node failed to start${outlook}: ${problemOf(error)}${advice === undefined ? '' : `. ${advice}`}`;
    // Repeated failures with the same reason are reported only once.
    this.options.onStatus(address, 'down', node.startProblem === reason ? null : reason);
    node.startProblem = reason;
    if (!willRetry) return;
    // The error has a cause if a write has failed, and none if the check for free space has.
    const hasFilledDisk = isRingletError(error, 'RINGLET_DISK_FULL') && error.cause !== undefined;
    const isCostly = hasFilledDisk && this.needsMigration(node);
    this.retryAfterDiskError(address, isCostly ? MIGRATION_BACKOFF_MS : undefined);
  }

  /** Restarts a node after a backoff that grows while its disk keeps failing. */
  retryAfterDiskError(
    address: ActorAddress,
    backoffMs: number = this.diskRetries.nextBackoffMs(address),
  ): void {
    const { phase, nodes } = this.options;
    if (backoffMs === 0) {
      this.startInBackground(address);
      return;
    }
    const { life } = nodes.get(address);
    const timer = setTimeout(() => {
      // A different generation number (`life`) means that the node was started, killed or removed
      // during the backoff.
      const isWaiting = nodes.find(address)?.life === life;
      if (phase.current !== 'closed' && isWaiting) this.startInBackground(address);
    }, backoffMs);
    timer.unref();
  }
}

function downReason(reason: string, willRestart: boolean): string {
  return willRestart ? reason : `${reason}; the node will not be restarted automatically`;
}
