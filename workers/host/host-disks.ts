/**
 * Monitors a cluster that spans several disks. It stops the nodes of an unusable directory and
 * restarts them when the directory returns, periodically saves the nodes' progress, and reports
 * when writes have lost their disk redundancy. If one of two disks fails, it excludes that disk's
 * nodes from quorums. A cluster with a single directory runs no timer here.
 *
 * Invariants:
 * 1. Clients learn that a disk is excluded only after the other disk has durably recorded that it
 *    holds the sole replicas of new writes.
 * 2. Nothing here blocks on a thread, because a thread may hang together with its disk.
 * 3. The `disks` event never reports `two` while `cluster.disks()` reports `isOnOneDisk`.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import { clusterQuorums, currentQuorums } from '../../lib/core/config/replication.ts';
import { quote } from '../../lib/core/errors.ts';
import { diskOf } from '../../lib/core/ring/disks.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import type { NodeCondition } from '../../lib/core/runtime/disk-redundancy.ts';
import type { DiskReport, FolderReport, HostEvent } from '../../lib/core/runtime/host.ts';
import { haveAllWrites } from '../../lib/core/runtime/loss-tolerance.ts';
import { FIRST_DISK } from '../storage/directory/directory-layout.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../system/host-time.ts';
import type { HostedNode, HostParts } from './host-state.ts';
import type { NodeSupervisor } from './node-supervisor.ts';
import { isThreadGone, type Thread } from './thread-fleet.ts';

/** The interval between health checks of the directories and nodes. */
const CHECK_INTERVAL_MS = 500;

/**
 * How often the nodes' latest commits are saved in `cluster.json`. Each save costs an fsync on
 * every disk. The file cannot reveal a rollback of less than this interval, so only the other nodes
 * can detect one.
 */
const SAVE_PROGRESS_MS = 5000;

/**
 * How long a closing cluster waits for a recovered disk to catch up on the writes that it missed.
 * Without the wait, short-lived applications would never regain disk redundancy.
 */
const CATCH_UP_MS_MAX = 6000;
const CATCH_UP_POLL_MS = 100;

type DirectoryStatus = Pick<Extract<HostEvent, { type: 'folder' }>, 'status' | 'detail'>;

interface HostDisksOptions extends HostParts {
  readonly supervisor: NodeSupervisor;
  readonly ring: () => Ring;
  /** Called when a node is excluded from quorums, and when its exclusion is lifted. */
  readonly onExclusionChange: (address: ActorAddress) => void;
}

export class HostDisks {
  private readonly options: HostDisksOptions;
  private timer: HostTimer | null = null;
  private isCheckDue = false;
  /** The threads that were polled for the state of their nodes and have not responded yet. */
  private readonly polledThreads = new Set<Thread>();
  private progressSavedMs = hostTime.nowMs;
  /**
   * The node named in the last `disks` event that reported lost redundancy (status `one`), or
   * `null` once redundancy is restored.
   */
  private oneDiskNode: ActorAddress | null = null;
  /**
   * True while the `disks` event that reports restored redundancy (status `two`) is held back. All
   * nodes have caught up on missed writes, but their directories share a device.
   */
  private isTwoWithheld = false;

  constructor(options: HostDisksOptions) {
    this.options = options;
    options.directory.directories.listener = (report) => this.onDirectoryStatus(report);
  }

  /**
   * True if the cluster is open, and either has several directories or has racks that are named
   * after disks. The latter applies to a backup, which has one directory but keeps the racks of its
   * source.
   */
  private get hasDisks(): boolean {
    const { directory, ring, phase } = this.options;
    if (phase.current !== 'open') return false;
    return (
      directory.directories.areSeveral || ring().members.some((member) => diskOf(member) !== null)
    );
  }

  /**
   * Starts monitoring if the cluster has several disks. Call this after the nodes have started, and
   * after a node was added.
   */
  async begin(): Promise<void> {
    if (!this.hasDisks || this.timer !== null) return;
    const { directories } = this.options.directory;
    for (const report of directories.reports)
      if (report.status !== 'ok') this.emitDirectoryEvent(report);
    for (const report of directories.reports) this.warnOfDivergence(report);
    this.warnOfSharing(this.options.directory.isNew);
    this.timer = setTimeout(this.onTimer, CHECK_INTERVAL_MS).unref();
    await this.checkRedundancy();
    await directories.saved();
  }

  /** True while the disks are being monitored (see {@link begin}). */
  get isActive(): boolean {
    return this.timer !== null;
  }

  stop(): void {
    if (this.timer !== null) clearTimeout(this.timer);
    this.timer = null;
  }

  /**
   * Stops monitoring the disks. If a disk was unavailable, this waits for its nodes to catch up on
   * missed writes. It then saves each node's last known commit in `cluster.json`, in case a store
   * fails to close. Call this before the nodes are closed.
   */
  async end(): Promise<void> {
    this.stop();
    const { supervisor, directory } = this.options;
    const endMs = hostTime.nowMs + CATCH_UP_MS_MAX;
    for (;;) {
      await this.pollNodes();
      this.updateRedundancy();
      const mayCatchUp = this.conditions().every(({ stats }) => stats?.isReadOnly === false);
      const isAwaited = mayCatchUp && this.report().sinceMs !== null;
      if (!isAwaited || hostTime.nowMs >= endMs) break;
      await hostTime.sleep(CATCH_UP_POLL_MS);
    }
    supervisor.saveProgress();
    await directory.directories.saved();
  }

  /** Schedules a check of the disks. Call this when a node has gone down or come up. */
  onStatus(): void {
    if (this.timer === null || this.isCheckDue) return;
    this.isCheckDue = true;
    // The check is deferred, because the nodes of a thread go down together and one check must see
    // all of them down.
    queueMicrotask(() => {
      this.isCheckDue = false;
      void this.options.directory.directories.saved();
      void this.checkRedundancy();
    });
  }

  private readonly onTimer = (): void => {
    const { directory, threads, supervisor, phase } = this.options;
    if (phase.current !== 'open') return;
    this.timer = setTimeout(this.onTimer, CHECK_INTERVAL_MS).unref();
    const isDue = hostTime.nowMs >= this.progressSavedMs + SAVE_PROGRESS_MS;
    if (isDue) this.progressSavedMs = hostTime.nowMs;
    // A thread may be unresponsive because a disk hangs. Writing `cluster.json` reveals which disk
    // it is.
    if (isDue && this.polledThreads.size > 0) directory.directories.changeIfPossible({});
    else if (isDue) supervisor.saveProgress();
    void directory.directories.saved();
    for (const thread of threads.running)
      void this.pollThread(thread).then(() => this.checkRedundancy());
  };

  /** Refreshes the last known state of the nodes, except on threads that do not respond soon. */
  async pollNodes(): Promise<void> {
    const responses = this.options.threads.running.map((thread) => this.pollThread(thread));
    await Promise.race([Promise.all(responses), hostTime.sleep(CHECK_INTERVAL_MS, true)]);
  }

  private async pollThread(thread: Thread): Promise<void> {
    if (this.polledThreads.has(thread)) return;
    this.polledThreads.add(thread);
    try {
      for (const state of await thread.control.call('nodeStates')) {
        const node = this.options.nodes.find(state.address);
        if (node?.life !== state.life) continue;
        const isNew = state.hasForgotten && node.lastState?.hasForgotten !== true;
        node.lastState = state;
        if (isNew) this.emitRollback(state.address, node);
      }
    } catch (error) {
      if (!isThreadGone(error)) throw error;
    } finally {
      this.polledThreads.delete(thread);
    }
  }

  /**
   * Reports that a node has learned from its peers that its store was rolled back. Startup cannot
   * detect a rollback to a point after the last commit that `cluster.json` records.
   */
  private emitRollback(member: ActorAddress, { id }: HostedNode): void {
    const { directory, onEvent } = this.options;
    const detail = `${quote(directory.directories.pathOf(id))}: the store is older than the state that other nodes last saw`;
    onEvent({ type: 'store', member, status: 'rolled-back', detail });
  }

  // ------------------------------------------------- Tracking disk redundancy and quorum exclusion

  private async checkRedundancy(): Promise<void> {
    if (!this.hasDisks) return;
    const { redundancy, directory } = this.options;
    const { directories } = directory;
    this.updateRedundancy();
    const disk = redundancy.excludable;
    for (const [address, node, own] of this.members()) {
      if (!node.isExcluded || own === disk) continue;
      node.isExcluded = false;
      this.options.onExclusionChange(address);
    }
    if (disk === null || this.nodesToExclude(disk).length === 0) return;
    const { revision } = directories.cluster;
    await directories.saved(disk);
    const others = this.members().filter(([, , own]) => own !== disk);
    const isSaved = others.every(([, { id }]) => directories.hasRevision(id, revision));
    if (isSaved && this.hasDisks && redundancy.excludable === disk) this.exclude(disk);
  }

  private updateRedundancy(): void {
    const { redundancy, directory } = this.options;
    const { directories } = directory;
    redundancy.look(this.conditions(), Math.floor(hostTime.wallMs));
    if (redundancy.state !== directories.cluster.cover)
      directories.changeIfPossible({ cover: redundancy.state });
    this.emitRedundancyChange();
  }

  private exclude(disk: string): void {
    const { supervisor, onExclusionChange } = this.options;
    for (const [address, node] of this.nodesToExclude(disk)) {
      node.isExcluded = true;
      // A node on a full disk is still up. It must be stopped, because it receives no more writes
      // once it is excluded from quorums, and would serve stale reads.
      if (node.state === 'up')
        void supervisor.stopForDisk(
          address,
          "the node's disk is not accepting writes, so the cluster continues on the other disk",
        );
      onExclusionChange(address);
    }
  }

  private nodesToExclude(disk: string): [ActorAddress, HostedNode, string][] {
    // A node that is starting is not excluded from quorums. An excluded node misses writes and must
    // fetch them when it starts, but this node may have been started without that instruction.
    const isUnavailable = ({ state, lastState, life, startingLife }: HostedNode) =>
      state === 'up' ? lastState!.isReadOnly : life !== startingLife;
    return this.members().filter(
      ([, node, own]) => own === disk && !node.isExcluded && isUnavailable(node),
    );
  }

  /** Returns the members of the current ring, each with the name of its disk. */
  private members(): [ActorAddress, HostedNode, string][] {
    const { ring, nodes } = this.options;
    return ring().members.flatMap((member): [ActorAddress, HostedNode, string][] => {
      const node = nodes.find(member.address);
      return node === undefined ? [] : [[member.address, node, diskOf(member) ?? FIRST_DISK]];
    });
  }

  private conditions(): NodeCondition[] {
    return this.members().map(([address, { state, lastState }, disk]) => ({
      address,
      disk,
      stats: state === 'up' ? lastState : null,
    }));
  }

  /**
   * Checks that a backup would be usable without the directories that are currently unavailable.
   *
   * @throws {RingletError} RINGLET_DATADIR if it would not open
   */
  checkMayBackUp(): void {
    const { config, directory, nodes, ring, redundancy } = this.options;
    const { readable = [], unreadable = [] } = Object.groupBy(nodes.entries, ([, { id }]) =>
      directory.directories.isReadable(id) ? 'readable' : 'unreadable',
    );
    const addresses = readable.map(([address]) => address);
    if (
      unreadable.length === 0 ||
      haveAllWrites(
        addresses,
        ring(),
        currentQuorums(clusterQuorums(config), ring().members),
        redundancy.state,
      )
    )
      return;
    throw directory.directories.errorOf(unreadable[0]![1].id);
  }

  report(): DiskReport {
    const { directory, redundancy } = this.options;
    const directories = directory.directories.reports;
    const used = new Set(
      directories.filter(({ nodes }) => nodes.length > 0).map(({ disk }) => disk),
    );
    const ringDisks = new Set(this.members().map(([, , disk]) => disk));
    const isSingle = Math.min(used.size, ringDisks.size, this.options.config.replication.n) < 2;
    const risks = [
      ...redundancy.state.alone,
      ...(redundancy.catchingUp === null ? [] : [redundancy.catchingUp]),
    ];
    const times = isSingle ? [] : risks.map(({ sinceMs }) => sinceMs);
    const sinceMs = times.length === 0 ? null : Math.min(...times);
    const isShared = directory.directories.onSameDevice.size > 0;
    return { folders: directories, isOnOneDisk: isSingle || isShared || sinceMs !== null, sinceMs };
  }

  private emitRedundancyChange(): void {
    const { redundancy, directory, onEvent } = this.options;
    const [alone] = redundancy.state.alone;
    const isOnOne = alone !== undefined || redundancy.catchingUp !== null;
    if (isOnOne) this.isTwoWithheld = false;
    if (isOnOne === (this.oneDiskNode !== null) || !directory.directories.areSeveral) return;
    if (!isOnOne && this.report().isOnOneDisk) {
      // Redundancy is not reported as restored, because the directories share a device. The warning
      // tells the operator why.
      if (!this.isTwoWithheld) this.warnOfSharing(false);
      this.isTwoWithheld = true;
      return;
    }
    const members = this.members();
    const isMeant = ([address, , disk]: (typeof members)[number]) =>
      alone === undefined
        ? address === (this.oneDiskNode ?? redundancy.catchingUp?.address)
        : disk === alone.disk;
    const [member, node] = members.find(isMeant) ?? members[0] ?? [];
    if (member === undefined || node === undefined) return;
    this.oneDiskNode = isOnOne ? member : null;
    const folder = directory.directories.pathOf(node.id);
    const risk =
      alone === undefined
        ? `writes may exist on only one disk until ${quote(folder)} has caught up`
        : `writes may exist only on the disk of ${quote(folder)}`;
    const detail = isOnOne ? risk : 'all writes are on two disks again';
    onEvent({ type: 'disks', member, folder, status: isOnOne ? 'one' : 'two', detail });
  }

  // ------------------------------------------------------- Handling the status of data directories

  private async onDirectoryStatus(report: FolderReport): Promise<void> {
    if (this.timer === null) return;
    const { config, directory, nodes, supervisor } = this.options;
    this.emitDirectoryEvent(report);
    this.warnOfDivergence(report);
    const own = nodes.entries.filter(([, { id }]) => report.nodes.includes(id));
    if (directory.directories.isUsable(report.nodes[0]!)) {
      const stopped = own.filter(([, { state }]) => state === 'down' && config.restartNodes);
      for (const [address] of stopped) supervisor.startInBackground(address);
      return;
    }
    const reason = `${quote(report.path)}: ${report.detail}`;
    const running = own.filter(([, { state }]) => state !== 'killed');
    await Promise.all(running.map(([address]) => supervisor.stopForDisk(address, reason)));
  }

  private emitDirectoryEvent(
    report: FolderReport,
    { status, detail }: DirectoryStatus = report,
  ): void {
    const [member] =
      this.options.nodes.entries.find(([, { id }]) => report.nodes.includes(id)) ?? [];
    if (member === undefined) return;
    this.options.onEvent({ type: 'folder', member, folder: report.path, status, detail });
  }

  private warnOfDivergence(report: FolderReport): void {
    if (!this.options.directory.directories.takeDiverged(report.nodes[0] ?? '')) return;
    const detail =
      'this disk and another one each accepted writes while the other was unavailable; an item that was changed on both keeps only one of the two values';
    this.emitDirectoryEvent(report, { status: 'diverged', detail });
  }

  /**
   * Warns if directories share a disk, or if the nodes of a new cluster share a directory. Both are
   * only warnings, because they may be intended.
   */
  private warnOfSharing(isNew: boolean): void {
    const { directories } = this.options.directory;
    const { onSameDevice } = directories;
    for (const report of directories.reports) {
      const warn = (detail: string) =>
        this.emitDirectoryEvent(report, { status: 'shared', detail });
      const near = onSameDevice.get(report.path);
      if (near !== undefined)
        warn(`the directory is on the same disk as ${quote(near)}, so both would be lost together`);
      if (isNew && report.nodes.length > 1)
        warn(
          `nodes ${report.nodes.join(', ')} share this directory, so they would be lost together`,
        );
    }
  }
}
