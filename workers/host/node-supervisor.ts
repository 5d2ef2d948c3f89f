/**
 * Starts and stops nodes on their threads, and starts those again that failed.
 *
 * Invariants:
 * 1. A node is announced as up only after its store is open and every thread knows that it is up.
 * 2. A store that lost something is replaced only if the other nodes can have everything that was
 *    acknowledged.
 */
import { existsSync } from 'node:fs';
import type { SharedMemory } from '../../lib/api/client/direct-reads.ts';
import type { NodeStatus } from '../../lib/api/client/node-choice.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { type Backoff, backoffMs } from '../../lib/core/base/backoff.ts';
import { decodeError } from '../../lib/core/error-serialization.ts';
import { adviceOf, problemOf, quote, RingletError } from '../../lib/core/errors.ts';
import { diskOf } from '../../lib/core/ring/disks.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import { performance, setTimeout } from '../system/host-time.ts';
import type { NodeTask, Peers, StoreSettings, ThreadNotice } from '../transport/thread-messages.ts';
import { canHaveAllWrites, isDiskError, isStoreLoss, type StartedNode } from './first-start.ts';
import type { HostedNode, HostParts } from './host-state.ts';
import { isThreadGone, type Thread } from './thread-fleet.ts';

/**
 * Starts after trouble with a disk that have no pause. On a disk that fills up a node may fail several times, until so little
 * space is left that it refuses writes from the start. Its records cannot be read meanwhile, so
 * these attempts should be quick.
 */
const QUICK_COUNT = 5;

/** The backoff between restarts of a node whose disk keeps failing. */
const RESTART_BACKOFF: Backoff = { firstMs: 100, maxMs: 30_000 };

/** After this long without trouble a node begins without pauses again. */
const PEACE_MS = 3 * RESTART_BACKOFF.maxMs;

interface NodeSupervisorOptions extends HostParts {
  readonly storeSettings: Partial<StoreSettings>;
  readonly memory: SharedMemory | null;
  /** The ring as a node is told it when it starts. */
  readonly ring: () => { readonly latest: MembershipState; readonly areTransfersPaused: boolean };
  /**
   * Called when a node has gone up or down, after the threads were told.
   *
   * @param reason `null` if only clients need to hear of it.
   */
  readonly onStatus: (address: ActorAddress, status: NodeStatus, reason: string | null) => void;
}

export class NodeSupervisor {
  private readonly options: NodeSupervisorOptions;
  private readonly diskRetries = new DiskRetries();

  constructor(options: NodeSupervisorOptions) {
    this.options = options;
  }

  isUp(address: ActorAddress): boolean {
    const { phase, nodes } = this.options;
    return phase.current !== 'closed' && nodes.find(address)?.state === 'up';
  }

  /** Nodes that are down, including members of the ring that this host does not run. */
  get downNodes(): ActorAddress[] {
    const { members } = this.options.ring().latest.ring;
    const known = [...this.options.nodes.addresses, ...members.map(({ address }) => address)];
    return [...new Set(known)].filter((node) => !this.isUp(node));
  }

  /** @throws {RingletError} RINGLET_NODE_STOPPED if the thread of the node is not running */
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

  // -------------------------------------------------------------------------------- start and stop

  /**
   * Opens a node's store and starts the node; one that runs is killed first. Starts its thread if
   * that has ended.
   *
   * @param peers By default the other nodes are relied on to have what the store lacks.
   */
  async start(
    address: ActorAddress,
    peers: Peers = this.options.nodes.count > 1 ? 'some' : 'none',
  ): Promise<StartedNode> {
    const { nodes, directory } = this.options;
    const node = nodes.get(address);
    if (!this.mayStart(node)) throw directory.directories.errorOf(node.id);
    const life = ++node.life;
    node.state = 'down';
    node.isAtRest = false;
    node.startingLife = life;
    try {
      return await this.startLife(address, life, peers);
    } finally {
      if (node.startingLife === life) node.startingLife = -1;
    }
  }

  private async startLife(address: ActorAddress, life: number, peers: Peers): Promise<StartedNode> {
    const { nodes, threads, phase, directory, memory, redundancy } = this.options;
    const node = nodes.get(address);
    const { threadIndex } = node;
    await threads.settled(threadIndex);
    this.checkLife(node, life);
    if (threads.get(threadIndex) === undefined) threads.start(threadIndex);
    const thread = this.threadOf(address);
    const { latest, areTransfersPaused } = this.options.ring();
    const disk = diskOf(
      latest.ring.members.find((one) => one.address === address) ?? { rack: null },
    );
    const started = thread.control.call('startNode', {
      node: this.taskOf(address, node),
      membership: { state: latest, plan: [] },
      arePaused: areTransfersPaused,
      down: this.downNodes.filter((other) => other !== address),
      isSuspect: node.isSuspect,
      isBehind: disk !== null && redundancy.mustCatchUp(disk),
      isFounding: phase.current === 'opening' && directory.isNew,
      peers,
      life,
      memory,
    });
    if (node.skewMs !== 0) threads.notify(thread, [], 'skewClock', address, node.skewMs);
    const { open, state, ring } = await started;
    this.checkLife(node, life);
    node.lastState = state;
    // The nodes that start with the cluster are noted together.
    if (phase.current === 'open') {
      const isFirst = directory.progressRegistry.of(node.id) === null;
      this.saveProgress([node]);
      if (isFirst) await directory.directories.saved();
      this.checkLife(node, life);
    }
    node.state = 'up';
    node.isExcluded = false;
    node.startProblem = null;
    // On a full disk the store could not write its new incarnation yet, so it stays suspect.
    node.isSuspect &&= state.isReadOnly;
    await threads.notifyAll('setMemberStatus', address, 'up');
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
    return { open, ring };
  }

  /** Notes in `cluster.json` that nodes have started, and how far they have got. @param nodes By default all that are up. */
  saveProgress(nodes: readonly HostedNode[] = this.runningNodes): void {
    const { config, directory } = this.options;
    if (config.durability === 'memory') return;
    directory.progressRegistry.note(
      nodes.map(({ id, lastState }) => ({ id, progress: lastState!.progress })),
    );
  }

  private get runningNodes(): HostedNode[] {
    return this.options.nodes.entries.map(([, node]) => node).filter(({ state }) => state === 'up');
  }

  /** False while the node's folder is away. An excused node also waits for room on its disk. */
  private mayStart({ id, isExcluded }: HostedNode): boolean {
    const { directories } = this.options.directory;
    return isExcluded
      ? directories.isUsable(id) && directories.isHealthy(id)
      : directories.isUsable(id);
  }

  private taskOf(address: ActorAddress, { id }: HostedNode): NodeTask {
    const { config, directory, storeSettings } = this.options;
    return {
      address,
      id,
      ...directory.filesOf(id),
      note: directory.progressRegistry.of(id),
      durability: config.durability,
      writesDirectly: false,
      ...storeSettings,
    };
  }

  private checkLife(node: HostedNode, life: number): void {
    this.options.phase.checkNotClosed();
    if (node.life === life) return;
    throw new RingletError('RINGLET_NODE_STOPPED', 'The node was stopped while it was starting', {
      advice:
        'Check `cluster.events.recent` for the reason, and restart the node if you still need it.',
    });
  }

  /** Stops a node at once, as a crash would. It stays down. */
  async kill(address: ActorAddress, reason: string): Promise<void> {
    this.setDown(address, 'killed', reason);
    await this.notifyThread('killNode', address);
  }

  /** Stops a node because of its disk. It is started again when that allows it. */
  async stopForDisk(address: ActorAddress, reason: string): Promise<void> {
    const { config, nodes } = this.options;
    const node = nodes.get(address);
    // A node that is down may be starting.
    if (node.state === 'up') this.setDown(address, 'down', reason);
    else node.life++;
    const { life } = node;
    await this.notifyThread('killNode', address);
    const isWaiting = config.restartNodes && nodes.find(address)?.life === life;
    if (isWaiting && this.mayStart(node)) this.retryAfterDiskError(address);
  }

  /** Has a node's thread stop it, or remove what it has in memory after that, if the thread runs. */
  async notifyThread(method: 'killNode' | 'forgetNode', address: ActorAddress): Promise<void> {
    const { threads, nodes } = this.options;
    const thread = threads.get(nodes.get(address).threadIndex);
    if (thread !== undefined) await threads.notify(thread, [], method, address);
  }

  /** @param willReturn It is started again at once, so requests may wait for it. */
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

  // -------------------------------------------------------------------------------- failures

  /**
   * Marks the nodes of a thread that has ended as down.
   *
   * @returns the nodes that are to start again with it
   */
  onThreadEnded(threadIndex: number, cause: RingletError, willRestart: boolean): ActorAddress[] {
    const { nodes } = this.options;
    const stopped = nodes.onThread(threadIndex).filter((a) => nodes.get(a).state !== 'killed');
    for (const address of stopped) {
      this.setDown(address, 'down', downReason(problemOf(cause), willRestart), willRestart);
    }
    return willRestart ? stopped : [];
  }

  /** A node's handler, commit or sync failed, and its thread has stopped it. */
  onNodeFailed({ address, error }: Extract<ThreadNotice, { type: 'node-failed' }>): void {
    const { config, nodes, threads } = this.options;
    const node = nodes.get(address);
    // A disk error says nothing against the thread, so it does not count as one of its deaths.
    // Opened again, the store may serve reads.
    const cause = decodeError(error);
    const isOfDisk = isDiskError(cause);
    const willRestart = isOfDisk ? config.restartNodes : threads.mayRestart(node.threadIndex);
    if (error.code === 'RINGLET_STORE_FAILED') node.isSuspect = true;
    const reason = downReason(problemOf(cause), willRestart);
    this.setDown(address, 'down', reason, willRestart && !isOfDisk);
    if (willRestart && isOfDisk) this.retryAfterDiskError(address);
    else if (willRestart) this.startInBackground(address);
  }

  /** Starts a node again. A failure is reported as an event, because no caller waits for it. */
  startInBackground(address: ActorAddress): void {
    // `HostDisks` calls this again when the folder is back.
    if (!this.mayStart(this.options.nodes.get(address))) return;
    this.startOrReplace(address).catch((error: unknown) => {
      // If the thread has ended, or the node was stopped meanwhile, that is dealt with where it is
      // noticed.
      const isHandled = this.options.phase.current === 'closed' || isThreadGone(error);
      if (!isHandled) this.onStartFailed(address, error);
    });
  }

  /**
   * Starts a node, and replaces a store that lost something if the other nodes can have all of it.
   * If they cannot, the damaged file stays as it is: the files of all nodes may turn out to be
   * damaged, one after the other.
   */
  private async startOrReplace(address: ActorAddress): Promise<void> {
    const { nodes } = this.options;
    try {
      await this.start(address, nodes.count > 1 ? 'unsure' : 'none');
    } catch (error) {
      const node = nodes.get(address);
      const { life, state } = node;
      if (!isStoreLoss(error) || state === 'killed') throw error;
      if (!(await this.canTolerateLossOf(address))) throw error;
      this.checkLife(node, life);
      await this.start(address, 'some');
    }
  }

  /**
   * True if the other nodes can have everything that was acknowledged. Only nodes count that are up
   * or were killed, lack nothing as far as they know, and still have their files: somebody may have
   * deleted those of all nodes.
   */
  private async canTolerateLossOf(address: ActorAddress): Promise<boolean> {
    const { config, directory, nodes, threads, phase, ring, redundancy } = this.options;
    phase.checkNotClosed();
    const stats = (await threads.callAll('stats')).flatMap((thread) => thread.nodes);
    const behind = new Set(
      stats.filter(({ counters }) => counters.behindCount > 0).map((node) => node.address),
    );
    const complete = nodes.entries.filter(
      ([other, { id, state }]) =>
        other !== address &&
        state !== 'down' &&
        !behind.has(other) &&
        existsSync(directory.filesOf(id).storePath),
    );
    const addresses = complete.map(([other]) => other);
    return canHaveAllWrites(ring().latest.ring, config.replication, addresses, redundancy.state);
  }

  /** Tells of a start that has failed, and tries again if that may help. */
  onStartFailed(address: ActorAddress, error: unknown): void {
    const { config, nodes } = this.options;
    const node = nodes.find(address);
    // An application that has killed the node meanwhile wants it to stay down.
    if (node === undefined || node.state === 'killed') return;
    const isTransient = isDiskError(error) || (isStoreLoss(error) && nodes.count > 1);
    const willRetry = (isTransient || !this.mayStart(node)) && config.restartNodes;
    const outlook = willRetry ? ' and will keep retrying' : '';
    // Other advice is about opening a cluster, and does not apply to a node that recovers by itself.
    const advice = isDiskError(error) ? adviceOf(error) : undefined;
    const reason = `the node failed to start${outlook}: ${problemOf(error)}${advice === undefined ? '' : `. ${advice}`}`;
    // Attempts that fail for the same reason are reported once.
    this.options.onStatus(address, 'down', node.startProblem === reason ? null : reason);
    node.startProblem = reason;
    if (willRetry) this.retryAfterDiskError(address);
  }

  /** Starts a node again after a pause that grows while its disk goes on giving trouble. */
  retryAfterDiskError(address: ActorAddress): void {
    const { phase, nodes } = this.options;
    const pauseMs = this.diskRetries.pauseAfterTrouble(address);
    if (pauseMs === 0) {
      this.startInBackground(address);
      return;
    }
    const { life } = nodes.get(address);
    const timer = setTimeout(() => {
      // With another life the node was started, killed or removed during the pause.
      const isWaiting = nodes.find(address)?.life === life;
      if (phase.current !== 'closed' && isWaiting) this.startInBackground(address);
    }, pauseMs);
    timer.unref();
  }
}

function downReason(reason: string, willRestart: boolean): string {
  return willRestart ? reason : `${reason}; the node will not be restarted automatically`;
}

/**
 * Decides when to start a node again after trouble with its disk: at once a few times, then after
 * growing pauses, without end. So a node comes back by itself even if its disk was full or missing
 * for an hour.
 */
export class DiskRetries {
  private readonly troubles = new Map<ActorAddress, { count: number; lastMs: number }>();

  /**
   * Counts trouble with the disk of a node.
   *
   * @returns milliseconds to wait before the node is started again
   */
  pauseAfterTrouble(address: ActorAddress): number {
    const lastMs = performance.now();
    const before = this.troubles.get(address);
    const count = before === undefined || lastMs > before.lastMs + PEACE_MS ? 1 : before.count + 1;
    this.troubles.set(address, { count, lastMs });
    return count <= QUICK_COUNT ? 0 : backoffMs(RESTART_BACKOFF, count - QUICK_COUNT - 1);
  }
}
